//! The fields of a query string or a form.

use axum::Form;
use axum::extract::rejection::FormRejection;
use axum::extract::{FromRequest, Request};
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Deserializer};
use windlass_runner::Failure;

/// The fields in their order, including repeated ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Params(Vec<(String, String)>);

/// Like axum's `Form`, but accepts a body with any content type, or with none.
pub(crate) struct FormFields(pub(crate) Params);

impl Params {
    /// This value comes before any other of its name.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.0.insert(0, (name.to_owned(), value.to_owned()));
        self
    }

    /// A misspelt name, or a cluster from an unset variable, must not pass as no filter.
    pub(crate) fn allow_only(&self, known: &[&str]) -> Result<(), Failure> {
        let next = match known {
            [] => "this route takes no parameters".to_owned(),
            _ => format!("its parameters are: {}", known.join(", ")),
        };
        for (position, (name, value)) in self.0.iter().enumerate() {
            let problem = if !known.contains(&name.as_str()) {
                format!("there is no parameter {name}")
            } else if self.0[..position].iter().any(|(earlier, _)| earlier == name) {
                format!("the parameter {name} is given twice")
            } else if name == "cluster" && value.trim().is_empty() {
                format!("the parameter {name} is empty")
            } else {
                continue;
            };
            return Err(Failure::usage(problem, next));
        }
        Ok(())
    }

    /// The first value of a name; an empty field counts as absent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        Some(value.trim()).filter(|value| !value.is_empty())
    }
}

impl FromIterator<(String, String)> for Params {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(fields: I) -> Self {
        Self(fields.into_iter().collect())
    }
}

impl<'de> Deserialize<'de> for Params {
    /// A browser sends each line break of a text area with a carriage return, which this removes.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Vec::<(String, String)>::deserialize(deserializer)?;
        Ok(fields.into_iter().map(|(name, value)| (name, value.replace("\r\n", "\n"))).collect())
    }
}

impl FromRequest<()> for FormFields {
    type Rejection = FormRejection;

    async fn from_request(mut request: Request, state: &()) -> Result<Self, FormRejection> {
        let media = HeaderValue::from_static("application/x-www-form-urlencoded");
        request.headers_mut().insert(CONTENT_TYPE, media);
        let Form(fields) = Form::from_request(request, state).await?;
        Ok(Self(fields))
    }
}
