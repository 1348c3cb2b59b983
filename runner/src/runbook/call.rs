//! An activity of a dry run or a history, and its requests as `oc` commands.

use windlass_activities::card::ClusterActivity;
use windlass_cluster::DryRunWrite;
use windlass_engine::dry_run::{ActivityRequest, DryRunStep, TimedStep};
use windlass_engine::{Json, Timestamp};

use super::text::sh;

pub(super) struct ActivityUse<'a> {
    pub(super) asked: &'a ActivityRequest,
    output: Option<&'a Json>,
    pub(super) ends: Timestamp,
}

impl<'a> ActivityUse<'a> {
    pub(super) fn of(timed: &'a TimedStep) -> Option<Self> {
        let DryRunStep::Activity { asked, result } = &timed.what else {
            return None;
        };
        Some(Self { asked, output: result.as_ref().ok(), ends: timed.ends })
    }

    pub(super) fn is<A: ClusterActivity>(&self) -> bool {
        self.asked.activity == A::NAME.as_str()
    }

    pub(super) fn input<A: ClusterActivity>(&self) -> Option<A> {
        if !self.is::<A>() {
            return None;
        }
        self.asked.input.to().ok()
    }

    pub(super) fn output<A: ClusterActivity>(&self) -> Option<A::Output> {
        if !self.is::<A>() {
            return None;
        }
        self.output?.to().ok()
    }
}

/// The command for an activity that makes one request.
pub(super) fn oc(activity: &impl ClusterActivity) -> Option<String> {
    match activity.requests().as_slice() {
        [request] => oc_for(request),
        _ => None,
    }
}

/// `None` unless it is an exact patch or deletion.
pub(super) fn oc_for(request: &str) -> Option<String> {
    let write = DryRunWrite::parse(request)?;
    let path = write.object();
    let segments: Vec<&str> = path.split('/').collect();
    let (group, rest) = match segments.as_slice() {
        ["", "api", _, rest @ ..] => (String::new(), rest),
        ["", "apis", group, _, rest @ ..] => (format!(".{group}"), rest),
        _ => return None,
    };
    let object = match rest {
        [kind, name] => sh!("{}", format!("{kind}{group}/{name}")),
        [_, namespace, kind, name] => sh!("{} -n {}", format!("{kind}{group}/{name}"), namespace),
        _ => return None,
    };
    if write.is_deletion() {
        return Some(format!("oc delete {object} --ignore-not-found --wait=false"));
    }
    let (kind, body) = write.patch()?;
    Some(format!("oc patch {object} ") + &sh!("--type {} -p {}", kind, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_request_becomes_a_command() {
        for (request, expect) in [
            (
                r#"PATCH /apis/apps/v1/namespaces/a/deployments/b merge {"c":"$(d)"}"#,
                Some(r#"oc patch deployments.apps/b -n a --type merge -p '{"c":"$(d)"}'"#),
            ),
            (
                "DELETE /api/v1/namespaces/a",
                Some("oc delete namespaces/a --ignore-not-found --wait=false"),
            ),
            ("DELETE /api/v1/nodes/--all", None),
            ("DELETE /api/v1/namespaces/a/pods/b with its uid", None),
        ] {
            assert_eq!(oc_for(request).as_deref(), expect);
        }
    }
}
