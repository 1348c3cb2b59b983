//! Step timeouts and retry limits for waits.

pub(crate) use windlass_activities::card::{HEALTH_LIMIT, WAIT_RETRIES};
