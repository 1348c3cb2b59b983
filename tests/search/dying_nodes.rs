//! Stories in which workers die after their update.

use windlass_judge::Excuse;

use super::regressions::{AT_ONCE, served_update, tell};
use super::story::{Deed, Meddling, Trouble};

#[test]
fn a_health_check_may_replace_a_node_that_stays_dead() {
    for (minutes, replaced) in [(30, 0), (900, 1)] {
        let death = Deed::Neighbour(Meddling::Trouble(Trouble::NodesDie(1), minutes), 0);
        let telling = tell(served_update(), &[(AT_ONCE, death)]);
        let excused = telling.tally.of(Excuse::DeadNode);
        assert_eq!(excused, replaced, "{:#?}", telling.script);
    }
}
