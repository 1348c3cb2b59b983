//! Stories in which a PDB holds a drain, and the run may delete pods.

use super::regressions::{served_update, tell};
use super::setting::{DELETE_OTHER_PODS, DELETE_PODS, Setting};
use super::story::{Cue, Deed, Meddling, Objection, Terminal, Tool, Trouble, Verb};

/// The judge checks the time of each deletion.
#[test]
fn a_pod_is_deleted_only_in_a_named_namespace_and_under_no_stop() {
    let colleague = |objection| Deed::Colleague(objection, 0);
    let freeze = Objection::Freeze { tool: Tool::Oc, minutes: Some(50) };
    for (option, deed, deleted) in [
        (DELETE_PODS, colleague(freeze), 1),
        (DELETE_PODS, colleague(Objection::Cancel(Terminal::Bastion)), 0),
        (DELETE_OTHER_PODS, Deed::Say(Verb::Resume, 0), 0),
    ] {
        let setting = Setting { options: vec![option], ..served_update() };
        let pdb = Deed::Neighbour(Meddling::Trouble(Trouble::NewPdb, 180), 0);
        let telling = tell(setting, &[(Cue::Write(1), pdb), (Cue::Drain, deed)]);
        assert_eq!(telling.deleted_pods, deleted, "{:#?}", telling.script);
    }
}
