//! Tests that the view of a large group does not depend on how many examples the planner has published.

use std::collections::BTreeMap;

use super::{PeerView, Source};
use crate::large::{Era, Example};
use crate::member::slot::facts::SecretFloor;
use crate::tests::fixture::Revision::{A, B};
use crate::tests::fixture::{ME, PEER, failure, member_config, stable_group, stable_row, workload};
use crate::{Cause, Outcome, PodId, RolloutPhase, Row, Slot, Waves};

/// Queries the view of a member of a large group, whose overview has an example of each row.
fn ask<T>(
    examples: &[Row],
    leftovers: &BTreeMap<PodId, Row>,
    is_harmed: bool,
    question: impl Fn(PeerView<'_>) -> T,
) -> T {
    let (me, mut group) = (member_config(), stable_group());
    group.rows.insert(me.id, stable_row());
    let mut overview = Waves::new(Era::new(me.long_id, "1"), &group, workload()).overview;
    overview.examples = examples.iter().map(Example::of).collect();
    overview.is_harmed = is_harmed;
    question(PeerView {
        me: &me,
        group: &group,
        source: Source::Planner {
            overview: &overview,
            leftovers,
        },
    })
}

#[test]
fn examples_are_never_counted_as_pods() {
    let (examples, none) = ([stable_row(); 5], BTreeMap::new());
    let counts = |it: PeerView<'_>| (it.floor(3), it.capacity(3), it.with_target());
    let answers = [false, true].map(|is_harmed| ask(&examples, &none, is_harmed, counts));
    let floors = [SecretFloor::Met, SecretFloor::Missed];
    assert_eq!(answers, floors.map(|floor| (floor, None, None)));
}

#[test]
fn idle_rows_of_small_group_serve_as_examples() {
    let has_stable = |pod, slot| {
        let row = Row {
            slot,
            ..stable_row()
        };
        let leftovers = [(PodId::of(pod), row)].into();
        let question = |others: PeerView<'_>| others.any_available(|it| it.revision == A.id());
        ask(&[], &leftovers, false, question)
    };
    assert!(has_stable(PEER, None));
    assert!(!has_stable(PEER, Some(Slot::Reload)));
    assert!(!has_stable(ME, None));
}

#[test]
fn signaled_example_makes_phase_unconfirmed() {
    let has_phase = |revision, phase| {
        let row = Row {
            revision,
            outcome: Outcome::Signaled,
            ..stable_row()
        };
        ask(&[row], &BTreeMap::new(), false, |it| it.phase() == phase)
    };
    assert!(has_phase(A.id(), RolloutPhase::Unconfirmed));
    assert!(has_phase(B.id(), RolloutPhase::Complete));
}

#[test]
fn only_failed_pod_retries_after_secret() {
    let answers = |pod| {
        let failure = failure(pod, Cause::Rejected);
        let question =
            |it: PeerView<'_>| (it.is_responsible_for(&failure), it.row_of(pod).is_some());
        ask(&[stable_row()], &BTreeMap::new(), false, question)
    };
    assert_eq!(answers(ME), (true, true));
    assert_eq!(answers(PEER), (false, false));
}
