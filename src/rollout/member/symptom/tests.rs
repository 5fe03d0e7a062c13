//! Tests each rule about a symptom. Each row changes the facts of a working canary that has received the edit `B`.

use super::Dismissal::{
    Decided, MayLackQuorum, NoAlternative, NoWitness, Recovering, Replaced, Updating,
    WorksElsewhere,
};
use super::Judgment::{Fails, Ignored};
use super::Proof::{Conclusive, HasWorked, Overdue, Refused};
use super::{Exposure, Facts, Judgment, judge, prevents_start};
use crate::Cause::{Exit, Health, Rejected, Reload};
use crate::member::state::{ContainerHistory, PriorHealth};
use crate::tests::assert_table;
use crate::tests::fixture::Revision::{B, C};
use crate::tests::fixture::{ME, PEER, stable_group};
use crate::{Canary, Cause, Group, PodId, Stage};

/// The order of the results in each row.
const CAUSES: [Cause; 4] = [Rejected, Reload, Exit, Health];

struct Case {
    facts: Facts<'static>,
    group: Option<Group>,
}

impl Default for Case {
    fn default() -> Case {
        let mut case = Case {
            facts: Facts {
                pod: PodId::of(ME),
                is_alone: false,
                revision: B.id(),
                exposure: Exposure::InPlace(PriorHealth::Working),
                is_latest: true,
                is_written: true,
                is_copy: false,
                can_return: true,
                has_failed: false,
                is_overdue: false,
                history: ContainerHistory::StayedReady,
                is_healthy: false,
                group: None,
                is_updating: false,
                has_restarting_peer: false,
                has_working_peer: true,
            },
            group: Some(stable_group()),
        };
        case.stage(Stage::Canary).canary(ME, false).group().target = B.id();
        case
    }
}

impl Case {
    fn with(&mut self, change: impl FnOnce(&mut Facts<'_>)) -> &mut Case {
        change(&mut self.facts);
        self
    }

    fn group(&mut self) -> &mut Group {
        self.group.as_mut().unwrap()
    }

    fn stage(&mut self, stage: Stage) -> &mut Case {
        self.group().stage = stage;
        self
    }

    fn canary(&mut self, name: &str, was_down: bool) -> &mut Case {
        let pod = PodId::of(name);
        self.group().canary = Some(Canary { pod, was_down });
        self
    }

    fn was(&mut self, health: PriorHealth) -> &mut Case {
        self.with(|it| it.exposure = Exposure::InPlace(health))
    }

    fn is_overdue(&mut self) -> &mut Case {
        self.was(PriorHealth::Unhealthy)
            .with(|it| it.is_overdue = true)
    }

    fn is_starting(&mut self) -> &mut Case {
        self.with(|it| (it.exposure, it.history) = (Exposure::Untested, ContainerHistory::New))
    }

    fn is_alone(&mut self) -> &mut Case {
        self.group = None;
        self.with(|it| it.is_alone = true)
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            group: self.group.as_ref(),
            ..self.facts
        }
    }

    fn judge(&self) -> [Judgment; 4] {
        CAUSES.map(|cause| judge(cause, &self.facts()))
    }
}

#[test]
#[rustfmt::skip]
fn member_that_worked_fails_edit() {
    let fails = Fails(HasWorked);
    assert_table(Case::judge, &[
        ("canary", |_| {}, [fails; 4]),
        ("after the canary", |c| _ = c.stage(Stage::Proven), [fails; 4]),
        ("rolling update", |c| c.facts.is_updating = true, [fails; 4]),
        ("no state", |c| c.group = None, [fails; 4]),
        ("peer restarts", |c| c.facts.has_restarting_peer = true, [fails, fails, fails, Ignored(MayLackQuorum)]),
        ("peer restarts after a failure", |c| _ = c.with(|it| (it.has_restarting_peer, it.has_failed) = (true, true)), [fails; 4]),
        ("own copy", |c| c.facts.is_copy = true, [Ignored(NoAlternative); 4]),
        ("promoted", |c| _ = c.stage(Stage::Promoted), [Ignored(Decided); 4]),
        ("another edit is promoted", |c| c.stage(Stage::Promoted).group().target = C.id(), [fails; 4]),
        ("recovering", |c| c.facts.exposure = Exposure::Recovery, [Ignored(Recovering); 4]),
    ]);
}

#[test]
#[rustfmt::skip]
fn member_that_was_down_needs_conclusive_symptom() {
    let (conclusive, none) = (Fails(Conclusive), Ignored(NoWitness));
    let overdue = [conclusive, Fails(Overdue), Fails(Overdue), Fails(Overdue)];
    assert_table(Case::judge, &[
        ("unhealthy", |c| _ = c.was(PriorHealth::Unhealthy), [conclusive, none, none, none]),
        ("unready", |c| _ = c.was(PriorHealth::Unready), [conclusive, none, conclusive, none]),
        ("still healthy", |c| c.was(PriorHealth::Unready).facts.is_healthy = true, [Fails(Refused), Fails(Refused), conclusive, none]),
        ("overdue canary", |c| _ = c.is_overdue(), overdue),
        ("overdue, other canary was down", |c| _ = c.is_overdue().canary(PEER, true), overdue),
        ("overdue, other canary worked", |c| _ = c.is_overdue().canary(PEER, false), [conclusive, none, none, none]),
        ("overdue, proven", |c| _ = c.is_overdue().stage(Stage::Proven), [Ignored(WorksElsewhere); 4]),
        ("still healthy, repairing", |c| c.was(PriorHealth::Unready).stage(Stage::Repairing).facts.is_healthy = true, [Ignored(WorksElsewhere); 4]),
        ("rolling update", |c| c.is_overdue().facts.is_updating = true, [Ignored(Updating); 4]),
        ("another target", |c| c.is_overdue().group().target = C.id(), [Ignored(Decided); 4]),
    ]);
}

#[test]
#[rustfmt::skip]
fn untested_program_fails_only_edit_that_it_refuses() {
    let none = Ignored(NoWitness);
    assert_table(Case::judge, &[
        ("starting", |c| c.is_starting().facts.is_overdue = true, [none; 4]),
        ("healthy with previous files", |c| c.is_starting().facts.is_healthy = true, [Fails(Refused), Fails(Refused), none, none]),
    ]);
}

#[test]
#[rustfmt::skip]
fn member_that_is_alone_judges_without_peers() {
    let conclusive = Fails(Conclusive);
    assert_table(Case::judge, &[
        ("working", |c| _ = c.is_alone(), [Fails(HasWorked); 4]),
        ("down", |c| _ = c.is_alone().was(PriorHealth::Unhealthy), [conclusive, conclusive, conclusive, Ignored(NoWitness)]),
        ("overdue", |c| _ = c.is_alone().is_overdue(), [conclusive, conclusive, conclusive, Fails(Overdue)]),
        ("no rollback", |c| c.is_alone().facts.can_return = false, [Ignored(NoAlternative); 4]),
        ("newer edit on disk", |c| c.is_alone().facts.is_written = false, [Ignored(Replaced); 4]),
    ]);
}

#[test]
#[rustfmt::skip]
fn only_exit_prevents_start_with_fallback() {
    let prevents = |case: &Case| CAUSES.map(|cause| prevents_start(cause, &case.facts()));
    assert_table(prevents, &[
        ("has been healthy", |_| {}, [false; 4]),
        ("edit", |c| _ = c.is_starting(), [true, false, true, true]),
        ("fallback", |c| c.is_starting().facts.is_latest = false, [false, false, true, false]),
        ("no peer works without it", |c| c.is_starting().facts.has_working_peer = false, [true, false, true, false]),
    ]);
}
