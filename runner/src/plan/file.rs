//! Plan files: a plan as shown, signed by its author, valid for a limited time, and executed
//! exactly.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_engine::{Json, Timestamp, signed_by};
use windlass_input::limits::PLAN;
use windlass_input::{InputError, decode};
use windlass_workflows::Plan;

/// The format that this build writes and reads.
const FORMAT: u32 = 1;

const DEFAULT_VALIDITY: Duration = Duration::from_hours(7 * 24);

/// A plan to execute unchanged.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlanFile {
    windlass_plan: u32,
    made_at: Timestamp,
    /// The plan cannot be executed after this.
    expires_at: Timestamp,
    made_by: String,
    /// The build that created it.
    build: String,
    /// The ticket, which the run takes unless its start names another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The run's input, with everything pinned.
    pub input: Value,
    /// The plan as shown.
    pub plan: Plan,
    /// Covers all the fields above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<Signature>,
}

/// A signature (Ed25519, base64) over everything else in the file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Signature {
    /// The public key.
    key: String,
    value: String,
}

/// Only the format version, which is checked first.
#[derive(Deserialize)]
struct AnyFormat {
    windlass_plan: u64,
}

/// Why a plan file is rejected. Messages are worded to follow the file name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlanFileError {
    /// Not a plan file.
    #[error("is not a plan: {0}")]
    Foreign(String),
    /// Written by another windlass version.
    #[error("is a plan of format {0}, but this windlass supports format {FORMAT}")]
    OtherFormat(u64),
    #[error("is not signed")]
    Unsigned,
    /// The signature does not match the contents.
    #[error("was changed after it was signed")]
    Changed,
    /// Signed by an untrusted key.
    #[error("is signed by {by} with a key that you do not trust yet")]
    Stranger {
        /// The claimed author.
        by: String,
        /// The public key.
        key: String,
    },
    /// The signed contents are inconsistent.
    #[error("does not match its own digest, {0}")]
    OtherDigest(String),
    #[error("was made at {made_at} and expired at {expires_at}")]
    Expired { made_at: Timestamp, expires_at: Timestamp },
}

impl PlanFile {
    /// How long a plan that is made `now` stays valid unless its author says otherwise: for seven
    /// days, or until its first window closes if that is later.
    pub fn default_validity(plan: &Plan, now: Timestamp) -> Duration {
        let calendar = plan.calendar.as_ref();
        let first = plan.placements.first().map(|it| it.placement);
        let closes = calendar.zip(first).map(|(calendar, first)| {
            // Between two blackouts, such a window may last for months.
            if calendar.is_always_open() {
                first.begin_at.plus(Duration::from_hours(24))
            } else {
                first.window.ends
            }
        });
        DEFAULT_VALIDITY.max(closes.map_or_default(|at| at.since(now)))
    }

    /// A plan that expires `valid` after `now`.
    pub fn new(plan: Plan, input: &Json, made_by: String, now: Timestamp, valid: Duration) -> Self {
        Self {
            windlass_plan: FORMAT,
            made_at: now,
            expires_at: now.plus(valid),
            made_by,
            build: env!("CARGO_PKG_VERSION").to_owned(),
            reason: None,
            input: input.to_value(),
            plan,
            signature: None,
        }
    }

    /// The text of the file, signed by the holder of a public key.
    pub fn signed(
        mut self,
        key: String,
        sign: &dyn Fn(&[u8]) -> String,
    ) -> Result<String, serde_json::Error> {
        let value = sign(signed_text(serde_json::to_value(&self)?).as_bytes());
        self.signature = Some(Signature { key, value });
        let mut text = serde_json::to_string_pretty(&self)?;
        text.push('\n');
        Ok(text)
    }

    /// Parses a plan file. Rejects it unless it is unexpired and a trusted key signed exactly this
    /// content.
    pub fn read(text: &[u8], now: Timestamp, trusted: &[String]) -> Result<Self, PlanFileError> {
        let foreign = |error: InputError| PlanFileError::Foreign(error.to_string());
        let text = decode(text.to_vec()).map_err(foreign)?;
        match PLAN.json::<AnyFormat>(&text) {
            Ok(other) if other.windlass_plan != u64::from(FORMAT) => {
                return Err(PlanFileError::OtherFormat(other.windlass_plan));
            }
            Ok(_) | Err(_) => {}
        }
        let file: Self = PLAN.json(&text).map_err(foreign)?;
        // Reading a plan of an earlier release adds fields, so only the file's own JSON is as signed.
        file.check_signature(PLAN.json(&text).map_err(foreign)?, trusted)?;
        if file.plan.digest != file.plan.digest_of_content() {
            return Err(PlanFileError::OtherDigest(file.plan.digest));
        }
        if file.expires_at <= now {
            return Err(PlanFileError::Expired {
                made_at: file.made_at,
                expires_at: file.expires_at,
            });
        }
        Ok(file)
    }

    /// The signer's public key.
    pub fn signer(&self) -> Option<&str> {
        self.signature.as_ref().map(|signature| signature.key.as_str())
    }

    fn check_signature(&self, content: Value, trusted: &[String]) -> Result<(), PlanFileError> {
        let Some(Signature { key, value }) = &self.signature else {
            return Err(PlanFileError::Unsigned);
        };
        if !signed_by(key, signed_text(content).as_bytes(), value) {
            return Err(PlanFileError::Changed);
        }
        if !trusted.contains(key) {
            return Err(PlanFileError::Stranger { by: self.made_by.clone(), key: key.clone() });
        }
        Ok(())
    }
}

/// Everything but the signature, in canonical form: keys sorted, no spaces.
fn signed_text(mut content: Value) -> String {
    if let Some(fields) = content.as_object_mut() {
        fields.remove("signature");
    }
    content.to_string()
}

#[cfg(test)]
mod tests {
    use windlass_activities::windows::{Calendar, Placement, Window};
    use windlass_workflows::PlacedStep;

    use super::*;

    #[test]
    fn a_file_is_valid_for_a_week_or_until_its_first_window_closes() {
        let hour = |hours| Timestamp::default().plus(Duration::from_hours(hours));
        let nightly = "{zone: UTC, slots: [{days: [thu], from: '22:00', until: '04:00'}]}";
        let nightly = Some(Calendar::parse(nightly).unwrap());
        let always = Calendar::from_flags(&["always".to_owned()], &[], "UTC").unwrap();
        for (calendar, opens, closes, hours) in [
            (None, 0, 0, 168),
            (nightly.clone(), 22, 28, 168),
            (nightly, 358, 364, 364),
            (always.clone(), 0, 9000, 168),
            (always.clone(), 336, 9000, 360),
        ] {
            let placement = Placement {
                begin_at: hour(opens),
                window: Window { begins: hour(opens), ends: hour(closes) },
                latest_start: hour(closes),
            };
            let step = "update".to_owned();
            let plan = Plan {
                calendar,
                placements: vec![PlacedStep { step, placement }],
                ..Plan::default()
            };
            let valid = PlanFile::default_validity(&plan, hour(0));
            assert_eq!(valid, Duration::from_hours(hours), "{opens} to {closes}");
        }
    }

    /// Catches: the signature is checked against the plan as this build would write it.
    #[test]
    fn a_file_that_release_0_6_has_signed_opens_unless_it_was_changed() {
        let text = include_str!("plan-of-0.6.json");
        let stored: PlanFile = serde_json::from_str(text).unwrap();
        let trusted = [stored.signer().unwrap().to_owned()];
        let read = |text: &str| PlanFile::read(text.as_bytes(), stored.made_at, &trusted);
        let steps = read(text).unwrap().plan.steps;
        assert!(steps.iter().any(|step| step.pool.as_deref() == Some("worker")));
        let changed = text.replacen(r#""summary":"#, r#""pool": "infra", "summary":"#, 1);
        assert_eq!(read(&changed), Err(PlanFileError::Changed));
    }
}
