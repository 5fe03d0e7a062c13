//! Tests each field in which the observations of a member and of a planner differ. The tables in `tests/rules` and the
//! planner's tests cover the rules through their callers.

use std::time::Duration;

use super::{LastWindow, MemberWait, Observation, Pods, Witness, advance};
use crate::tests::fixture::Revision::{A, B, C};
use crate::tests::fixture::{
    ME, NEW, PEER, Revision, THIRD, failure, stable_group, stable_row, workload,
};
use crate::tests::{SETTINGS, assert_table};
use crate::{
    Cause, Group, Load, PodId, Row, Slot, StableTemplate, Stage, TemplateHash, TemplateId, Workload,
};

/// The Pods that are not available.
impl Pods for Vec<PodId> {
    fn is_available(&self, id: PodId) -> bool {
        !self.contains(&id)
    }

    fn uses_slot(&self, _: PodId, row: &Row) -> bool {
        row.slot.is_some()
    }
}

const NO_PODS: &Vec<PodId> = &Vec::new();

/// Three members, as one of them observes them. All have the proven edit `B`.
struct Case {
    group: Group,
    seen: Observation<'static>,
    workload: Workload,
    unavailable: Vec<PodId>,
}

impl Default for Case {
    fn default() -> Case {
        let mut group = stable_group();
        let row = Row {
            revision: B.id(),
            is_fallback: false,
            exit_fails: true,
            ..stable_row()
        };
        group.target = B.id();
        group.rows = [ME, PEER, THIRD].map(|it| (PodId::of(it), row)).into();
        let witness = Witness {
            revision: B.id(),
            load: Load::Loaded,
            template: group.stable_template,
            fails_check: false,
            is_first_revision: true,
        };
        let seen = Observation {
            now: Duration::ZERO,
            pods: NO_PODS,
            witnesses: vec![witness],
            lacks_reports: false,
            has_other_writers: true,
            workload: None,
            is_updating: false,
            has_starting_pods: false,
            latest: Some(B.id()),
            fresh_latest: None,
            due_edit: Some(B.id()),
            passed_trial: None,
            may_be_fixed: false,
            window: SETTINGS.stability_window,
            reconnected_at: Some(Duration::ZERO),
            member_wait: MemberWait::EachMember,
            timeout: SETTINGS.timeout,
            with_turn: [].into(),
        };
        Case {
            group,
            seen,
            workload: workload(),
            unavailable: Vec::new(),
        }
    }
}

impl Case {
    fn as_planner(&mut self) -> &mut Case {
        self.seen.member_wait = MemberWait::Once;
        self.seen.has_other_writers = false;
        self
    }

    fn witness(&mut self) -> &mut Witness {
        &mut self.seen.witnesses[0]
    }

    fn stage(&mut self, stage: Stage) -> &mut Case {
        self.group.stage = stage;
        self
    }

    fn loses(&mut self, pod: &str) -> &mut Case {
        self.unavailable.push(PodId::of(pod));
        self
    }

    /// An available member still has `A`.
    fn is_behind(&mut self, pod: &str) -> &mut Case {
        self.group.rows.insert(PodId::of(pod), stable_row());
        self
    }

    fn has_turn(&mut self, pod: &str) -> &mut Case {
        self.seen.with_turn.insert(PodId::of(pod));
        self
    }

    fn row(&mut self, pod: &str) -> &mut Row {
        self.group.rows.get_mut(&PodId::of(pod)).unwrap()
    }

    /// An unavailable member restarts with its own copy.
    fn has_unrelated_slot(&mut self) -> &mut Case {
        let slot = Some(Slot::Restart);
        let row = Row {
            slot,
            ..stable_row()
        };
        self.group.rows.insert(PodId::of(THIRD), row);
        self.loses(THIRD)
    }

    /// `B` has failed, and an update to another template has ended since.
    fn replaces_template(&mut self) -> &mut Case {
        self.workload.template = TemplateId::of(NEW);
        self.stage(Stage::Failed(failure(PEER, Cause::Health)))
    }

    /// `B` has arrived with a new template, and all Pods of that template work with `A`.
    fn runs_stable_with_release(&mut self) -> &mut Case {
        let (hash, id) = (TemplateHash::of(NEW), TemplateId::of(NEW));
        for row in self.group.rows.values_mut() {
            (row.revision, row.template_hash) = (A.id(), Some(hash));
        }
        (self.group.template, self.workload.template) = (Some(id), id);
        self.group.is_release = true;
        self.witness().revision = A.id();
        self.witness().template = Some(StableTemplate { hash, id });
        self.stage(Stage::Canary)
    }

    /// Advances the group once in each second, and returns it after each.
    fn groups(&self) -> impl Iterator<Item = Group> {
        let (mut group, mut last_window) = (self.group.clone(), LastWindow::default());
        (0..1000).map(move |second| {
            let seen = Observation {
                now: Duration::from_secs(second),
                pods: &self.unavailable,
                witnesses: self.seen.witnesses.clone(),
                with_turn: self.seen.with_turn.clone(),
                workload: Some(&self.workload),
                ..self.seen
            };
            advance(&mut group, &seen, &mut last_window, |_| {});
            group.clone()
        })
    }

    fn next(&self) -> Group {
        self.groups().next().unwrap()
    }
}

#[test]
#[rustfmt::skip]
fn target_becomes_stable_after_observed_wait() {
    let stable_at = |case: &Case| case.groups().position(|it| Revision::of(it.stable) == B);
    assert_table(stable_at, &[
        ("member", |_| {}, Some(30)),
        ("planner", |c| _ = c.as_planner(), Some(30)),
        ("no witness", |c| c.seen.witnesses.clear(), None),
        ("witness fails its check", |c| c.witness().fails_check = true, None),
        ("missing report", |c| c.as_planner().seen.lacks_reports = true, None),
        ("outage", |c| c.seen.reconnected_at = None, None),
        ("recent outage", |c| c.seen.reconnected_at = Some(Duration::from_secs(8)), Some(38)),
        ("member, lost Pod", |c| _ = c.loses(THIRD), None),
        ("planner, lost Pod", |c| _ = c.as_planner().loses(THIRD), Some(330)),
        ("planner, two lost Pods", |c| _ = c.as_planner().loses(THIRD).loses(PEER), Some(330)),
        ("member, unrelated slot", |c| _ = c.has_unrelated_slot(), None),
        ("planner, unrelated slot", |c| _ = c.as_planner().has_unrelated_slot(), Some(30)),
        ("waiting member", |c| _ = c.is_behind(THIRD), None),
        ("silent member", |c| _ = c.is_behind(THIRD).has_turn(THIRD), Some(330)),
        ("silent and waiting members", |c| _ = c.is_behind(THIRD).has_turn(THIRD).is_behind(PEER), None),
        ("silent member, promotion", |c| _ = c.is_behind(THIRD).stage(Stage::Promoted), Some(330)),
        ("rejecting member, promotion", |c| c.is_behind(THIRD).stage(Stage::Promoted).row(THIRD).load = Load::Rejected(B.id()), None),
        ("planner, slot", |c| c.as_planner().row(THIRD).slot = Some(Slot::Reload), None),
        ("planner, slot of a silent member", |c| c.as_planner().has_turn(THIRD).row(THIRD).slot = Some(Slot::Reload), Some(330)),
    ]);
}

#[test]
#[rustfmt::skip]
fn trial_ends_only_for_observed_target() {
    let is_proven = |case: &Case| {
        let mut group = case.group.clone();
        group.stage = Stage::Canary;
        advance(&mut group, &case.seen, &mut LastWindow::default(), |_| {});
        group.stage == Stage::Proven
    };
    assert_table(is_proven, &[
        ("not passed", |_| {}, false),
        ("passed", |c| c.seen.passed_trial = Some(B.id()), true),
        ("another revision has passed", |c| c.seen.passed_trial = Some(A.id()), false),
        ("missing report", |c| (c.seen.passed_trial, c.seen.lacks_reports) = (Some(B.id()), true), false),
        ("rolling update", |c| (c.seen.passed_trial, c.seen.is_updating) = (Some(B.id()), true), false),
        ("revert", |c| c.group.previous = c.group.context().map(|it| (B.id(), it)), true),
        ("recent revert", |c| (c.group.previous, c.seen.due_edit) = (c.group.context().map(|it| (B.id(), it)), None), false),
    ]);
}

#[test]
#[rustfmt::skip]
fn failure_is_lifted_after_change() {
    assert_table::<Case, _>(|case| case.next().stage == Stage::Canary, &[
        ("no change", |c| c.replaces_template().workload = workload(), false),
        ("possible fix", |c| (c.replaces_template().workload, c.seen.may_be_fixed) = (workload(), true), true),
        ("new template", |c| _ = c.replaces_template(), true),
        ("Pods are starting", |c| c.replaces_template().seen.has_starting_pods = true, false),
        ("member of another workload", |c| c.replaces_template().workload.reference.name = "other".into(), false),
        ("planner of another workload", |c| c.replaces_template().as_planner().workload.reference.name = "other".into(), true),
    ]);
}

#[test]
#[rustfmt::skip]
fn fallback_from_release_keeps_stable_template() {
    let is_replaced = |case: &Case| case.next().stable_template != case.group.stable_template;
    assert_table(is_replaced, &[
        ("first revision", |c| _ = c.runs_stable_with_release(), true),
        ("possible fallback", |c| c.runs_stable_with_release().witness().is_first_revision = false, false),
        ("failed edit", |c| _ = c.runs_stable_with_release().stage(Stage::Failed(failure(PEER, Cause::Exit))), false),
        ("unknown template", |c| c.runs_stable_with_release().witness().template = None, false),
    ]);
}

#[test]
#[rustfmt::skip]
fn next_edit_makes_working_target_stable() {
    let stable = |case: &Case| {
        let (mut group, witnesses) = (case.group.clone(), case.seen.witnesses.clone());
        let with_turn = [].into();
        let seen = Observation { fresh_latest: Some(C.id()), witnesses, with_turn, ..case.seen };
        advance(&mut group, &seen, &mut LastWindow::default(), |_| {});
        Revision::of(group.stable)
    };
    assert_table(stable, &[
        ("healthy", |_| {}, B),
        ("witness fails its check", |c| c.witness().fails_check = true, A),
    ]);
}
