//! What the products' own objects add to a forecast: their health, and the workloads that they move.

use windlass_cluster::views::{ApiResource, View as _};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityError, FailureKind};
use windlass_openshift::preflight::{Check, CheckVerdict};

use crate::VIRTUALIZATION;
use crate::act::{HELD, LIST_OUTDATED, OUTDATED, list_machines};
use crate::concerns::line;
use crate::forecast::{Forecast, OperatorForecast};
use crate::objects::unmet;

pub(crate) async fn look_at(
    cluster: &Cluster,
    forecast: &mut Forecast,
) -> Result<(), ActivityError> {
    let mut look = ProductLook { cluster, checks: Vec::new(), migrations: None };
    for operator in &forecast.operators {
        match look.at(operator).await {
            Err(error) if error.kind == FailureKind::Permanent => {
                let text = format!("{}: {error}", operator.rule.title());
                look.checks.push(line(CheckVerdict::NotChecked, &text));
            }
            outcome => outcome?,
        }
    }
    forecast.findings.checks.extend(look.checks);
    forecast.migrations = look.migrations;
    Ok(())
}

struct ProductLook<'a> {
    cluster: &'a Cluster,
    checks: Vec<Check>,
    migrations: Option<usize>,
}

impl ProductLook<'_> {
    fn warn(&mut self, text: &str) {
        self.checks.push(line(CheckVerdict::Warn, text));
    }

    async fn at(&mut self, operator: &OperatorForecast) -> Result<(), ActivityError> {
        let rule = &operator.rule;
        let title = rule.title();
        if rule.drains && operator.is_due() {
            self.warn(&format!(
                "{title} may drain and reboot each of its nodes once more, when their pool is done \
                 or before the first hop; no window holds that back"
            ));
        }
        let troubles =
            unmet(self.cluster, &operator.rules_at_start(), &operator.installed.version).await?;
        if !troubles.is_empty() {
            let troubles = and_more(&troubles, 3);
            self.warn(&format!("{title} is not ready, and the run will wait for it: {troubles}"));
        }
        let Some(hold) = rule.hold.as_ref().filter(|_| !rule.leave) else {
            return Ok(());
        };
        let kind = ApiResource { api_version: &hold.api_version, plural: &hold.resource };
        let field = hold.field.trim_start_matches("spec.");
        let pointer = format!("/{}", field.replace('.', "/"));
        let mut objects = self.cluster.list_untyped(kind, None).await?;
        objects.retain(|it| {
            it.spec.pointer(&pointer) != Some(&hold.value) || it.annotation(HELD).is_some()
        });
        if rule.package == VIRTUALIZATION {
            self.count_machines(operator, &objects).await?;
        }
        Ok(())
    }

    /// `updaters` are the objects that have Virtualization update its machines.
    async fn count_machines(
        &mut self,
        operator: &OperatorForecast,
        updaters: &[UntypedObject],
    ) -> Result<(), ActivityError> {
        let mut machines = list_machines(self.cluster).await?;
        let outdated = machines.iter().filter(|it| it.has_label(OUTDATED)).count();
        if outdated > 0 {
            self.warn(&format!(
                "VMs that lack an earlier update: {outdated}; migrate or restart them first, see `{LIST_OUTDATED}`"
            ));
        }
        if updaters.is_empty() {
            return Ok(());
        }
        if operator.is_due() && updaters.iter().any(evicts) {
            self.warn(
                "VMs that can't migrate are shut down after the last slot; to keep them running, \
                 remove Evict from the HyperConverged's workloadUpdateMethods",
            );
        }
        machines
            .retain(|it| it.immovable().is_none() && (operator.is_due() || it.has_label(OUTDATED)));
        let count = machines.len();
        if count > 0 {
            self.migrations = Some(count);
            self.warn(&format!(
                "VMs that migrate after the last slot, and again with their nodes: {count}; those \
                 of the slot go on after the close of a window"
            ));
        }
        Ok(())
    }
}

fn evicts(product: &UntypedObject) -> bool {
    let methods = product.spec["workloadUpdateStrategy"]["workloadUpdateMethods"].as_array();
    methods.is_some_and(|methods| methods.iter().any(|it| it == "Evict"))
}
