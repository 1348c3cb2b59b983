//! What a forecast reports: dead ends, what may get in the way, and what it could not know.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{InstallPlan, View};
use windlass_common::condition::{Concern, Reason};
use windlass_common::release::Minor;
use windlass_common::text::list::and_more;
use windlass_engine::ActivityError;
use windlass_openshift::operator_limit::Limit;
use windlass_openshift::preflight::reconcilers::managed;
use windlass_openshift::preflight::table::options::OPERATOR_UPDATES;
use windlass_openshift::preflight::{Check, CheckVerdict, table};

use crate::act::OlmNamespace;
use crate::choose::{Move, Slot, Tracked};
use crate::forecast::{Forecast, ForecastOperators};
use crate::ids::CatalogId;
use crate::survey::OlmState;
use crate::{MULTICLUSTER_ENGINE, VIRTUALIZATION};

/// It is accepted together with the preflight's check of limits.
const ID: &str = table::INSTALLED_OPERATORS.id;

const OPERATOR_POLICY: &str = "operatorpolicy.policy.open-cluster-management.io/managed";

/// How many operators a line names.
const NAMED: usize = 5;

pub(crate) struct Concerns<'a> {
    asked: &'a ForecastOperators,
    state: &'a OlmState,
    /// Those that another catalog or rule can remove.
    dead_ends: Vec<String>,
    /// Those that need a repair on the cluster, which each names.
    repairs: Vec<String>,
    warnings: Vec<String>,
    /// The releases for which a product's channel is not known, by its title.
    unlisted: BTreeMap<String, BTreeSet<Minor>>,
    /// The packages that nothing is known of, by what is missing.
    unknown: BTreeMap<String, Vec<String>>,
}

pub(crate) fn line(verdict: CheckVerdict, text: &str) -> Check {
    OPERATOR_UPDATES.line(verdict, format!("operators: {text}"))
}

pub(crate) fn unread(error: &ActivityError) -> Check {
    line(CheckVerdict::NotChecked, &format!("no forecast: {error}"))
}

impl<'a> Concerns<'a> {
    pub(crate) fn new(asked: &'a ForecastOperators, state: &'a OlmState) -> Self {
        Self {
            asked,
            state,
            dead_ends: Vec::new(),
            repairs: Vec::new(),
            warnings: Vec::new(),
            unlisted: BTreeMap::new(),
            unknown: BTreeMap::new(),
        }
    }

    /// `operator` is as the move left it.
    pub(crate) fn of_move(&mut self, operator: &Tracked, step: &Move, slot: Slot) {
        let about = |text: &String| format!("{} {slot}: {text}", operator.id);
        // A namespace that OLM can't resolve gets one line for all its operators.
        if !step.is_unresolvable {
            self.dead_ends.extend(step.dead_end.iter().map(about));
        }
        self.warnings.extend(step.doubt.iter().map(about));
        if self.asked.hosted {
            self.dead_ends.extend(engine_stays(operator, step, slot).iter().map(about));
        } else if operator.rule.lacks_channel_at(slot.at) {
            let title = operator.rule.title().to_owned();
            self.unlisted.entry(title).or_default().insert(slot.at);
        }
        let missing = if step.is_due && step.to.is_none() {
            "versions and dead ends"
        } else if step.is_due && operator.limit == Limit::Unknown && slot.next.is_some() {
            "limits"
        } else {
            return;
        };
        let missing = format!("{missing} at {}", slot.at);
        let packages = self.unknown.entry(missing).or_default();
        packages.push(operator.id.package.clone());
    }

    pub(crate) fn finish(mut self, forecast: &Forecast, operators: &[Tracked]) -> Vec<Check> {
        let settings = &self.asked.settings;
        self.of_files(forecast);
        self.of_rules(forecast);
        if !self.asked.hosted {
            self.of_catalogs(forecast);
            self.of_machines(operators);
        } else if settings.update && operators.is_empty() {
            self.dead_ends.push(format!("there is no subscription to {MULTICLUSTER_ENGINE}"));
        }
        self.of_olm(forecast);
        if settings.update {
            self.of_namespaces(operators);
        }
        if settings.update && !self.asked.hosted {
            self.of_unsubscribed(&forecast.slots);
        }
        let dead_end = |text: &String, remedy: &str| {
            if !settings.is_strict() {
                return line(CheckVerdict::Warn, text);
            }
            let text = format!("{text}; {remedy} add --accept-check {ID}");
            line(CheckVerdict::Block, &text)
        };
        let repairs = self.repairs.iter().map(|text| dead_end(text, "or"));
        let remedy = "use a catalog or --operator-rules that lead on, or";
        let dead_ends = repairs.chain(self.dead_ends.iter().map(|text| dead_end(text, remedy)));
        let warnings = self.warnings.iter().map(|it| line(CheckVerdict::Warn, it));
        let unknown = self.unknown.iter().map(|(what, packages)| {
            let packages = and_more(packages, NAMED);
            let text = format!(
                "not known: {what} of {packages}; add that release's catalog with --catalog FILE"
            );
            line(CheckVerdict::NotChecked, &text)
        });
        // Without an option, the table's question marks say enough.
        let unknown = unknown.filter(|_| settings.is_strict());
        let unlisted = self.unlisted.iter().map(|(title, releases)| {
            let releases = and_more(&Vec::from_iter(releases), NAMED);
            let text = format!(
                "not known: the channel of {title} for {releases}; name it in --operator-rules FILE"
            );
            line(CheckVerdict::NotChecked, &text)
        });
        let lines = dead_ends.chain(warnings).chain(unlisted);
        lines.chain(unknown).collect()
    }

    /// The run holds the updates of VMs only if it updates Virtualization itself.
    fn of_machines(&mut self, operators: &[Tracked]) {
        let is_left = operators.iter().any(|it| {
            it.id.package == VIRTUALIZATION && (it.rule.leave || !self.asked.settings.update)
        });
        if is_left && self.asked.hops.len() > 1 {
            self.warnings.push(
                "VMs may migrate after each hop; keep the HyperConverged's workloadUpdateMethods \
                 empty until the last, or let --operators update take care of Virtualization"
                    .to_owned(),
            );
        }
    }

    fn of_files(&mut self, forecast: &Forecast) {
        let ForecastOperators { settings, from, hops, hosted } = self.asked;
        for file in &settings.catalogs {
            let is_known = |name: &String| forecast.catalogs.iter().any(|it| it.id.is_called(name));
            let why = match &file.name {
                _ if !hosted && file.release > *hops.last().unwrap_or(from) => {
                    format!("the update does not reach {}", file.release)
                }
                Some(name) if !is_known(name) => format!("no operator comes from catalog {name}"),
                None if file.packages.is_empty() => {
                    "it has none of the installed packages; if it should, name its catalog with \
                     --catalog NAME@FILE"
                        .to_owned()
                }
                Some(_) | None => continue,
            };
            self.warnings.push(format!("{} is not used: {why}", file.file));
        }
    }

    /// A misspelled name must not go unnoticed.
    fn of_rules(&mut self, forecast: &Forecast) {
        let rules = &self.asked.settings.rules;
        let packages = rules
            .operators
            .keys()
            .filter(|name| forecast.operators.iter().all(|it| it.id.package != **name));
        let catalogs = rules
            .catalogs
            .keys()
            .filter(|name| forecast.catalogs.iter().all(|it| !it.id.is_called(name)));
        let unused: Vec<&String> = packages.chain(catalogs).collect();
        if !unused.is_empty() && !self.asked.hosted {
            let names = and_more(&unused, NAMED);
            self.warnings.push(format!("the rules name what this cluster does not have: {names}"));
        }
    }

    fn of_catalogs(&mut self, forecast: &Forecast) {
        let ForecastOperators { settings, from, hops, .. } = self.asked;
        for catalog in &forecast.catalogs {
            let id = &catalog.id;
            let is_moved = |hop| settings.update && catalog.images.contains_key(hop);
            let stays = hops.iter().find(|hop| *hop != from && !is_moved(*hop));
            if let Some(release) = stays.filter(|_| !catalog.follows) {
                self.warnings.push(format!(
                    "catalog {id} will not move to {release} by itself; --operators update moves \
                     it, if --operator-rules gives its image"
                ));
            }
        }
        // A catalog that does not answer can stop updates from the others too.
        for source in self.state.sources.iter().filter(|_| settings.update) {
            let state = &source.status.connection_state.last_observed_state;
            if state != "READY" {
                let id = CatalogId::of(source);
                self.warnings.push(format!("catalog {id} is not ready (state {state:?})"));
            }
        }
    }

    /// What the run would find when it reads each namespace, after the first hop.
    fn of_olm(&mut self, forecast: &Forecast) {
        let state = self.state;
        let namespaces = state.subscriptions.iter().map(View::namespace_name);
        for namespace in namespaces.collect::<BTreeSet<_>>() {
            let operators = forecast.operators.iter();
            let own = operators.filter(|it| it.id.namespace == namespace);
            let moves: Vec<&Move> = own.flat_map(|it| &it.moves).collect();
            let is_due = moves.iter().any(|it| it.is_due);
            let is_dead_end = moves.iter().any(|it| it.is_unresolvable);
            let space = state.namespace(namespace);
            if let Some(failure) = space.resolution_failure() {
                let text = with_remedy(&failure.reason);
                if is_dead_end {
                    self.repairs.push(format!("OLM updates nothing in {namespace}: {text}"));
                } else if is_due || moves.is_empty() && !self.asked.hosted {
                    self.warnings.push(format!("OLM updates nothing in {namespace} while {text}"));
                }
            }
            if is_due && self.asked.settings.update {
                self.of_failed_edges(&space);
            } else if let Some(failure) = space.unpack_failure().filter(|_| !self.asked.hosted) {
                let text = with_remedy(&failure);
                self.warnings.push(format!("OLM updates nothing in {namespace} while {text}"));
            }
        }
    }

    /// None is a dead end: a CSV can recover, and the next catalog may bring another bundle.
    fn of_failed_edges(&mut self, space: &OlmNamespace) {
        let installed = space.subscriptions.iter();
        let installed = installed.filter(|it| space.installed(it).is_some());
        let mut reasons = space.edges();
        reasons.extend(installed.filter_map(|it| space.trouble(it)));
        reasons.extend(space.unpack_failure());
        let broken = reasons.iter().filter(|it| it.concern == Concern::Broken);
        let mut texts: BTreeSet<String> = broken.map(with_remedy).collect();
        texts.extend(space.unfinished_plan().map(|plan| space.plan_failure(plan).message));
        let warning = |text| format!("the run may stop at {}: {text}", space.name);
        self.warnings.extend(texts.into_iter().map(warning));
    }

    fn of_namespaces(&mut self, operators: &[Tracked]) {
        let state = self.state;
        let moves_in = |namespace: &str| {
            operators.iter().any(|it| it.id.namespace == namespace && !it.rule.leave)
        };
        for left in operators.iter().filter(|it| it.rule.leave) {
            if !left.id.is_extension() && moves_in(&left.id.namespace) {
                self.warnings.push(format!(
                    "{} is left alone, but shares its namespace's install plans; one that carries \
                     its update is not approved",
                    left.id
                ));
            }
        }
        for subscription in &state.subscriptions {
            let namespace = subscription.namespace_name();
            let name = subscription.name();
            let is_tracked = |it: &Tracked| it.id.namespace == namespace && it.id.name == name;
            if !operators.iter().any(is_tracked) && !self.asked.hosted {
                let why = match state.csv_of(subscription) {
                    Some(csv) => format!("has {}, whose version can't be read", csv.name()),
                    None => "is tied to no CSV".to_owned(),
                };
                self.warnings.push(format!("{namespace}/{name} {why}, so it is not updated"));
            } else if moves_in(namespace) {
                self.of_manager(subscription, "subscription");
            }
        }
        for extension in state.extensions.iter().filter(|_| moves_in("")) {
            self.of_manager(extension, "extension");
        }
        let waiting = state.plans.iter().filter(|plan| {
            plan.status.phase == "RequiresApproval" && moves_in(plan.namespace_name())
        });
        self.warnings.extend(waiting.map(|plan| waiting_plan(plan, &state.plans)));
    }

    fn of_manager<K: View>(&mut self, object: &K, kind: &str) {
        let by_policy = object
            .has_label(OPERATOR_POLICY)
            .then(|| format!("{kind} {} is managed by an OperatorPolicy", object.name()));
        if let Some(text) = by_policy.or_else(|| managed(object, kind)) {
            self.warnings.push(format!(
                "{text}, which may revert the run's changes; suspend that for the update, or leave \
                 the operator alone in --operator-rules"
            ));
        }
    }

    /// Nothing updates a CSV that has no subscription.
    fn of_unsubscribed(&mut self, slots: &[Slot]) {
        let state = self.state;
        let subscribed = state.subscriptions.iter().filter_map(|it| state.csv_of(it));
        let subscribed: Vec<_> = subscribed.collect();
        for csv in state.installed.iter().filter(|it| !subscribed.contains(it)) {
            let limit = Limit::of(csv);
            if csv.status.phase == "Replacing" || !slots.iter().any(|it| it.is_blocked_by(&limit)) {
                continue;
            }
            let space = state.namespace(csv.namespace_name());
            let text = format!("{}/{} {limit}", space.name, csv.name());
            match space.untied_subscription(csv) {
                Some(subscription) => {
                    let repair = space.reinstallation(csv, subscription);
                    self.repairs.push(format!("{text}; {repair}"));
                }
                None => self
                    .repairs
                    .push(format!("{text}, and has no subscription; update or remove it by hand")),
            }
        }
    }
}

fn with_remedy(reason: &Reason) -> String {
    let text = format!("{} {}", reason.subject, reason.what);
    match &reason.remedy {
        Some(remedy) => format!("{text}; {remedy}"),
        None => text,
    }
}

/// Why the multicluster engine may not support a hosted cluster's next release.
fn engine_stays(engine: &Tracked, step: &Move, slot: Slot) -> Option<String> {
    if engine.rule.channel_at(slot.at).is_none() {
        return Some("no rule names the channel that supports this release".to_owned());
    }
    let why = match &engine.managed_by {
        Some(product) => format!("only an update of {product} can move it"),
        None if engine.rule.leave => "the rules leave it alone".to_owned(),
        None => "its channel leads no further".to_owned(),
    };
    (step.dead_end.is_none() && engine.is_behind(slot.at))
        .then(|| format!("it is too old, and {why}"))
}

fn waiting_plan(plan: &InstallPlan, all: &[InstallPlan]) -> String {
    let is_superseded = all.iter().any(|other| {
        other.namespace_name() == plan.namespace_name()
            && other.spec.generation > plan.spec.generation
    });
    let fate = if is_superseded {
        "is superseded; approving it could downgrade an operator"
    } else {
        "waits for approval; the run replaces it if it is out of date"
    };
    format!("install plan {}/{} {fate}", plan.namespace_name(), plan.name())
}
