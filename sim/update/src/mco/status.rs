//! Writes a pool's status. Most syncs would change nothing, and then the pool is not copied.

use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::MACHINECONFIGPOOLS;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::pools::CERTIFICATES_SINCE;
use windlass_sim_common::world::signers::ClientCa;

use super::image::Image;
use super::pool::{NodeCounts, PoolMembers, show_build, write_status};

/// The first minor release whose pools report a failed build.
const REPORTS_BUILDS_SINCE: u64 = 20;

#[derive(Default)]
pub(super) struct StatusWriter(Option<LastStatus>);

struct LastStatus {
    /// The pool as the write left it.
    pool: Arc<Value>,
    counts: NodeCounts,
    image: Image,
    certificates: Option<ClientCa>,
}

impl StatusWriter {
    pub(super) fn report(
        &mut self,
        cx: &ReconcileContext<'_>,
        name: &str,
        nodes: &PoolMembers,
        release: &Release,
    ) {
        let Some(pool) = cx.store.get(&MACHINECONFIGPOOLS, None, name) else {
            return;
        };
        let image = Image::of_pool(cx, &pool);
        let mut counts = NodeCounts::of(&pool, nodes, &image);
        let certificates =
            (release.ordinal() >= CERTIFICATES_SINCE).then_some(&cx.shared.client_ca);
        let is_current = |last: &LastStatus| {
            Arc::ptr_eq(&last.pool, &pool)
                && last.counts == counts
                && last.image == image
                && last.certificates.as_ref() == certificates
        };
        if self.0.as_ref().is_some_and(is_current) {
            return;
        }
        let written = cx.modify(&MACHINECONFIGPOOLS, None, name, |stored| {
            // A client may have changed the pool since it was read.
            if stored["spec"]["configuration"]["name"] != pool["spec"]["configuration"]["name"] {
                counts = NodeCounts::of(stored, nodes, &image);
            }
            let failed = match &image {
                Image::Failed(build) if release.ordinal() >= REPORTS_BUILDS_SINCE => Some(&**build),
                Image::Plain | Image::Building | Image::Failed(_) | Image::Built(_) => None,
            };
            show_build(stored, failed, cx.now);
            write_status(stored, &counts, cx.now);
            if let Some(certificates) = certificates {
                stored["status"]["certExpirys"] = certificates.expirys();
            }
        });
        self.0 = written.map(|pool| LastStatus {
            pool,
            counts,
            image,
            certificates: certificates.cloned(),
        });
    }
}
