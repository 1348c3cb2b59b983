//! Reads the validity period of an X.509 certificate (RFC 5280, section 4.1).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chrono::NaiveDateTime;
use windlass_engine::Timestamp;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CertificateValidity {
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;

impl CertificateValidity {
    /// Of the first certificate in PEM text.
    pub fn of_pem(pem: &str) -> Option<Self> {
        let (_, block) = pem.split_once("-----BEGIN CERTIFICATE-----")?;
        let (block, _) = block.split_once("-----END")?;
        let der = STANDARD.decode(block.split_whitespace().collect::<String>()).ok()?;
        Self::of_der(&der)
    }

    pub(crate) fn of_der(mut der: &[u8]) -> Option<Self> {
        let (_, mut certificate) = element(&mut der)?;
        let (_, mut fields) = element(&mut certificate)?;
        // Version (optional), serial number, signature algorithm and issuer come first.
        let before = if fields.first() == Some(&VERSION) { 4 } else { 3 };
        for _ in 0..before {
            element(&mut fields)?;
        }
        let (_, mut validity) = element(&mut fields)?;
        Some(Self {
            not_before: time(element(&mut validity)?)?,
            not_after: time(element(&mut validity)?)?,
        })
    }
}

/// Takes the next DER element, and returns its tag and content.
fn element<'a>(input: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[tag, first], rest) = input.split_first_chunk()?;
    let (length, rest) = if first < 0x80 {
        (usize::from(first), rest)
    } else {
        let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
        let append = |sum: usize, digit: &u8| sum.checked_mul(256)?.checked_add((*digit).into());
        (digits.iter().try_fold(0, append)?, rest)
    };
    let (content, rest) = rest.split_at_checked(length)?;
    *input = rest;
    Some((tag, content))
}

fn time((tag, content): (u8, &[u8])) -> Option<Timestamp> {
    let text = std::str::from_utf8(content).ok()?;
    let century = match tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let at = NaiveDateTime::parse_from_str(&format!("{century}{text}"), "%Y%m%d%H%M%SZ").ok()?;
    Some(at.and_utc().into())
}
