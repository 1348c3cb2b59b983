//! Asks the API server for gzip, and limits the size of what it returns.

use std::io::Write as _;

use flate2::write::MultiGzDecoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, UPGRADE};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Limited, StreamBody};
use hyper::body::{Bytes, Frame};
use tower::BoxError;

/// After decompression. A page of 500 pods has about 8 MB.
pub(crate) const LARGEST_RESPONSE: usize = 256 << 20;

pub(super) type ResponseBody = UnsyncBoxBody<Bytes, BoxError>;

/// Whether the response is one document. A watch, for which kube asks for `identity`, and a command
/// in a pod are streams, and the response to a write is small.
pub(super) fn is_plain_read<B>(request: &Request<B>) -> bool {
    let has = |name| request.headers().contains_key(name);
    request.method() == Method::GET && !has(ACCEPT_ENCODING) && !has(UPGRADE)
}

/// upstream: api-server-gzip
pub(super) fn accept_gzip<B>(request: &mut Request<B>) {
    let gzip = HeaderValue::from_static("gzip");
    request.headers_mut().insert(ACCEPT_ENCODING, gzip);
}

/// Decompresses the body as it arrives. Reading fails after `limit` bytes.
pub(super) fn decoded(
    mut response: Response<ResponseBody>,
    limit: usize,
) -> Response<ResponseBody> {
    let headers = response.headers_mut();
    if headers.get(CONTENT_ENCODING).is_some_and(|it| it == "gzip") {
        headers.remove(CONTENT_ENCODING);
        headers.remove(CONTENT_LENGTH);
        response = response.map(inflated);
    }
    response.map(|body| Limited::new(body, limit).boxed_unsync())
}

fn inflated(body: ResponseBody) -> ResponseBody {
    let inflater =
        Inflater { body, pending: Bytes::new(), decoder: MultiGzDecoder::new(Vec::new()) };
    let pieces = futures::stream::try_unfold(Some(inflater), |inflater| async move {
        let Some(mut inflater) = inflater else {
            return Ok::<_, BoxError>(None);
        };
        let has_more = inflater.advance().await?;
        let piece = Bytes::from(std::mem::take(inflater.decoder.get_mut()));
        Ok(Some((Frame::data(piece), has_more.then_some(inflater))))
    });
    StreamBody::new(pieces).boxed_unsync()
}

struct Inflater {
    body: ResponseBody,
    /// Received, but not decompressed yet.
    pending: Bytes,
    decoder: MultiGzDecoder<Vec<u8>>,
}

impl Inflater {
    /// Decompresses at most 32 KiB, and returns whether more follows. It waits for the network only
    /// once, so that the reader can tell a slow link from a silent one.
    async fn advance(&mut self) -> Result<bool, BoxError> {
        if self.pending.is_empty() {
            let Some(frame) = self.body.frame().await else {
                self.decoder.try_finish()?;
                return Ok(false);
            };
            self.pending = frame?.into_data().unwrap_or_default();
        }
        if !self.pending.is_empty() {
            match self.decoder.write(&self.pending)? {
                0 => return Err("the gzip data is damaged".into()),
                used => self.pending = self.pending.slice(used..),
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use http_body_util::LengthLimitError;

    use super::*;

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).expect("it writes to memory");
        encoder.finish().expect("it writes to memory")
    }

    /// Reads a body that arrives in pieces of this size, with a limit of 200 kB.
    async fn read(encoding: &str, body: &[u8], piece: usize) -> Result<Bytes, BoxError> {
        let frame = |piece: &[u8]| Ok::<_, BoxError>(Frame::data(Bytes::copy_from_slice(piece)));
        let frames = futures::stream::iter(body.chunks(piece).map(frame).collect::<Vec<_>>());
        let response = Response::builder().header(CONTENT_ENCODING, encoding);
        let response = response.body(StreamBody::new(frames).boxed_unsync())?;
        let body = decoded(response, 200_000).into_body();
        Ok(body.collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn a_body_is_whole_however_it_is_cut_into_pieces() {
        let text: String = (0..25_000).map(|n| n.to_string()).collect();
        let (first, second) = text.as_bytes().split_at(70_000);
        let members = [gzip(first), gzip(second)].concat();
        for piece in [7, 4096, usize::MAX] {
            assert_eq!(read("gzip", &members, piece).await.unwrap(), text);
        }
        assert_eq!(read("identity", first, 4096).await.unwrap(), first);
    }

    #[tokio::test]
    async fn a_damaged_or_incomplete_body_is_an_error() {
        let whole = gzip(b"{\"items\": []}");
        for length in 0..whole.len() {
            assert!(read("gzip", &whole[..length], 5).await.is_err(), "{length}");
        }
        let mut damaged = whole.clone();
        damaged[whole.len() - 6] ^= 1;
        assert!(read("gzip", &damaged, 5).await.is_err());
        assert!(read("gzip", b"<html>no gzip</html>", 5).await.is_err());
    }

    #[tokio::test]
    async fn the_limit_applies_after_decompression() {
        let fits = read("gzip", &gzip(&vec![0; 200_000]), 4096).await;
        assert_eq!(fits.unwrap().len(), 200_000);
        let large = vec![0; 200_001];
        for (encoding, body) in [("gzip", gzip(&large)), ("identity", large)] {
            let error = read(encoding, &body, 4096).await.unwrap_err();
            assert!(error.is::<LengthLimitError>(), "{encoding}: {error}");
        }
    }

    #[test]
    fn streams_and_writes_are_left_alone() {
        let check = |request: http::request::Builder| is_plain_read(&request.body(()).unwrap());
        assert!(check(Request::get("/")));
        assert!(!check(Request::get("/").header(ACCEPT_ENCODING, "identity")));
        assert!(!check(Request::get("/").header(UPGRADE, "websocket")));
        assert!(!check(Request::patch("/")));
    }
}
