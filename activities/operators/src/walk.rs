//! Makes a forecast: takes the operators through the slots, with the catalog that each will have.

use std::collections::BTreeSet;

use windlass_cluster::Cluster;
use windlass_cluster::views::{CatalogSource, ClusterCatalog, View as _};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::operator_limit::Limit;
use windlass_openshift::preflight::PlanFindings;

use crate::act::resolution::{ResolutionCause, ResolutionFailure};
use crate::choose::{Move, Slot, Supply, Tracked, advance};
use crate::concerns::{self, Concerns};
use crate::forecast::{CatalogForecast, Forecast, ForecastOperators, OperatorForecast};
use crate::ids::CatalogId;
use crate::products;
use crate::rendered::Catalog;
use crate::survey::{OlmState, in_scope};

/// The namespace of the default catalogs.
const MARKETPLACE: &str = "openshift-marketplace";

/// The platform's own ClusterCatalogs, without the `openshift-` before their names.
const DEFAULT_CATALOGS: [&str; 4] =
    ["certified-operators", "community-operators", "redhat-marketplace", "redhat-operators"];

impl ClusterActivity for ForecastOperators {
    card!("read-operator-forecast", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|forecast: &mut Forecast| &mut forecast.findings);
    type Output = Forecast;

    fn summary(&self) -> String {
        "forecast the updates of the operators".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        OlmState::permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Forecast, ActivityError> {
        match OlmState::read(cx.world()).await {
            Ok(state) => {
                let mut forecast = self.forecast(&state);
                if self.settings.update && !self.hosted {
                    products::look_at(cx.world(), &mut forecast).await?;
                }
                Ok(forecast)
            }
            // Nothing depends on a forecast that no option asked for.
            Err(error) if !self.settings.is_strict() => Ok(Forecast {
                slots: self.slots(),
                findings: PlanFindings::of(vec![concerns::unread(&error)]),
                ..Forecast::default()
            }),
            Err(error) => Err(error),
        }
    }
}

impl ForecastOperators {
    /// A hosted cluster has one before each hop. Any other also has one after the last.
    fn slots(&self) -> Vec<Slot> {
        let first = (!self.hosted).then_some(&self.from);
        let releases = first.into_iter().chain(&self.hops).enumerate();
        let slot = |(number, at): (usize, &Minor)| Slot {
            number,
            at: *at,
            next: self.hops.get(number).copied().filter(|_| !self.hosted),
        };
        releases.map(slot).collect()
    }

    pub(crate) fn forecast(&self, state: &OlmState) -> Forecast {
        let mut tracked = in_scope(state.operators(&self.settings.rules, self.from), self.hosted);
        for operator in tracked.iter_mut().filter(|it| it.limit == Limit::Unknown) {
            let files = self.settings.catalogs.iter();
            let mut offers = files.filter_map(|it| it.packages.get(&operator.id.package));
            let limit = offers.find_map(|offer| offer.limit_of(&operator.bundle));
            operator.limit = limit.cloned().unwrap_or(Limit::Unknown);
        }
        let namespaces: BTreeSet<String> =
            tracked.iter().map(|it| it.id.namespace.clone()).collect();
        for namespace in namespaces {
            if self.is_unresolvable(state, &namespace, &tracked) {
                for operator in tracked.iter_mut().filter(|it| it.id.namespace == namespace) {
                    operator.is_unresolvable = true;
                }
            }
        }
        let mut forecast = Forecast {
            slots: self.slots(),
            operators: tracked.iter().map(OperatorForecast::of).collect(),
            catalogs: self.catalogs(state, &tracked),
            findings: PlanFindings::default(),
            migrations: None,
            rules: self.settings.rules.clone(),
            hosted: self.hosted,
        };
        let mut concerns = Concerns::new(self, state);
        for &slot in &forecast.slots {
            let supply = |operator: &Tracked| {
                let mut catalogs = forecast.catalogs.iter();
                let catalog = catalogs.find(|it| Some(&it.id) == operator.catalog.as_ref());
                self.supply(state, &tracked, operator, self.content(catalog, slot))
            };
            let supplies: Vec<Supply<'_>> = tracked.iter().map(supply).collect();
            let moves = advance(&mut tracked, &supplies, slot, self.hosted);
            for ((operator, now), step) in forecast.operators.iter_mut().zip(&tracked).zip(moves) {
                // Nothing can be said beyond a dead end.
                let is_stuck = operator.moves.iter().any(|it| it.dead_end.is_some());
                let step = if is_stuck { Move::default() } else { step };
                concerns.of_move(now, &step, slot);
                operator.moves.push(step);
            }
        }
        forecast.findings = PlanFindings::of(concerns.finish(&forecast, &tracked));
        if self.settings.update {
            for slot in &forecast.slots {
                let lines = forecast.approved(slot.number);
                let label = slot.label();
                let pins = &mut forecast.findings.pins;
                pins.insert(label.clone(), lines.join("; "));
                let facts = lines.into_iter().map(|line| (label.clone(), line));
                forecast.findings.facts.extend(facts);
            }
        }
        forecast
    }

    /// Whether OLM fails to resolve a namespace for a cause that neither time nor the run removes.
    fn is_unresolvable(&self, state: &OlmState, namespace: &str, operators: &[Tracked]) -> bool {
        let space = state.namespace(namespace);
        let Some(ResolutionFailure { cause, .. }) = space.resolution_failure() else {
            return false;
        };
        match cause {
            ResolutionCause::UntiedCsv => true,
            // The run gives the catalogs that the rules name another image.
            ResolutionCause::Catalog => state.sources.iter().any(|source| {
                let id = CatalogId::of(source);
                let mut moved = self.settings.rules.catalogs.keys();
                [namespace, MARKETPLACE].contains(&source.namespace_name())
                    && source.status.connection_state.last_observed_state != "READY"
                    && !moved.any(|name| id.is_called(name))
            }),
            // The run leaves a channel that the catalog no longer has.
            ResolutionCause::Constraints => {
                let mut own = operators.iter().filter(|it| it.id.namespace == namespace);
                let lacks_channel = own.any(|operator| {
                    let offer = state.offer(operator);
                    offer.is_some_and(|it| it.entries(&operator.channel, false).is_none())
                });
                !lacks_channel && !space.had_edge_lately(state.now)
            }
        }
    }

    fn catalogs(&self, state: &OlmState, operators: &[Tracked]) -> Vec<CatalogForecast> {
        let sources = state.sources.iter();
        let sources = sources.map(|it| (CatalogId::of(it), &it.spec.image, follows(it)));
        let of_extensions = state.cluster_catalogs.iter().map(|it| {
            let follows = is_of_platform(it);
            (CatalogId::of(it), &it.spec.source.image.reference, follows)
        });
        let forecast = |(id, image, follows): (CatalogId, &String, bool)| {
            let mut rules = self.settings.rules.catalogs.iter();
            let rule = rules.find(|(name, _)| !self.hosted && id.is_called(name));
            let is_used = operators.iter().any(|operator| match &operator.catalog {
                Some(catalog) => *catalog == id,
                None => id.namespace.is_empty(),
            });
            let image_at = |slot: &Slot| Some((slot.at, rule?.1.at(slot.at)?));
            (is_used || rule.is_some()).then(|| CatalogForecast {
                image: image.clone(),
                follows,
                images: self.slots().iter().filter_map(image_at).collect(),
                id,
            })
        };
        sources.chain(of_extensions).filter_map(forecast).collect()
    }

    /// The release whose content a catalog has in a slot; `None` for what it has now.
    fn content(&self, catalog: Option<&CatalogForecast>, slot: Slot) -> Option<Minor> {
        if self.hosted {
            return None;
        }
        // Without `update`, a person is expected to move it.
        match catalog.filter(|it| self.settings.update && !it.follows) {
            Some(catalog) => {
                let (release, image) = catalog.images.range(..=slot.at).next_back()?;
                (*image != catalog.image).then_some(*release)
            }
            None => Some(slot.at).filter(|at| *at != self.from),
        }
    }

    fn supply<'a>(
        &'a self,
        state: &'a OlmState,
        all: &[Tracked],
        operator: &Tracked,
        content: Option<Minor>,
    ) -> Supply<'a> {
        let release = content.or((!self.hosted).then_some(self.from));
        match self.file(all, operator, release) {
            Some(file) => {
                let offer = file.packages.get(&operator.id.package);
                offer.map_or(Supply::Missing, Supply::Offered)
            }
            None => match state.offer(operator) {
                Some(offer) if content.is_none() => Supply::Offered(offer),
                Some(_) | None => Supply::Unknown,
            },
        }
    }

    /// The file for an operator's catalog: the one that names it, or else the one that has most of
    /// the packages installed from it, and at least half.
    fn file(&self, all: &[Tracked], of: &Tracked, release: Option<Minor>) -> Option<&Catalog> {
        let files = self.settings.catalogs.iter();
        let files = files.filter(|file| release.is_none_or(|it| it == file.release));
        let names_it = |file: &&Catalog| match (&file.name, &of.catalog) {
            (Some(name), Some(catalog)) => catalog.is_called(name),
            (Some(_), None) => file.packages.contains_key(&of.id.package),
            (None, _) => false,
        };
        let siblings = || all.iter().filter(|it| it.catalog == of.catalog);
        let shared = |file: &&Catalog| {
            let is_there = |it: &&Tracked| file.packages.contains_key(&it.id.package);
            siblings().filter(is_there).count()
        };
        let best = files.clone().filter(|it| it.name.is_none()).max_by_key(shared);
        let best = best.filter(|file| shared(file) * 2 >= siblings().count());
        // Extensions without a selector need not share a catalog.
        let has_it = |file: &&Catalog| file.packages.contains_key(&of.id.package);
        let best = best.filter(|_| of.catalog.is_some());
        let any = files.clone().find(has_it).filter(|_| of.catalog.is_none());
        files.clone().find(names_it).or(best).or(any)
    }
}

/// Whether the platform, or a template, gives it another image with each release. A team's own
/// catalog often has the name of a default one. upstream: default-catalogs-follow
fn follows(source: &CatalogSource) -> bool {
    source.annotation("operatorframework.io/managed-by") == Some("marketplace-operator")
        || source.annotation("olm.catalogImageTemplate").is_some()
}

/// Whether the platform writes its image. Only the field's managers show that, so the name decides
/// in a dump without them. upstream: default-cluster-catalogs
fn is_of_platform(catalog: &ClusterCatalog) -> bool {
    let entries = catalog.metadata.managed_fields.iter().flatten();
    let writers = entries.filter(|entry| {
        let fields = entry.fields_v1.as_ref();
        fields.is_some_and(|it| it.0.pointer("/f:spec/f:source/f:image/f:ref").is_some())
    });
    let writers: Vec<&str> = writers.filter_map(|it| it.manager.as_deref()).collect();
    if writers.is_empty() {
        let name = catalog.name().strip_prefix("openshift-");
        return name.is_some_and(|name| DEFAULT_CATALOGS.contains(&name));
    }
    writers.iter().any(|it| it.contains("ClusterCatalog"))
}

impl OperatorForecast {
    fn of(operator: &Tracked) -> Self {
        Self {
            id: operator.id.clone(),
            catalog: operator.catalog.clone(),
            installed: operator.bundle.clone(),
            channel: operator.channel.clone(),
            is_automatic: operator.is_automatic,
            rule: operator.rule.clone(),
            managed_by: operator.managed_by.clone(),
            moves: Vec::new(),
        }
    }
}
