//! Tests each rule of the starting revision. Each row changes the facts of a new Pod in a group in which `A` is stable.

use super::AvoidLatest::{AwaitsCanary, CannotStart, Failed, OtherTemplate};
use super::UseLatest::{FallbackCannotStart, InUse, NoCanary, NoEdit, NoFallback, Passed, Release};
use super::facts::{Facts, Fallback};
use super::{Missing, Start, awaits_stored_copy, decide};
use crate::tests::assert_table;
use crate::tests::fixture::Revision::{A, B, C};
use crate::tests::fixture::{NEW, OLD, PEER, Revision, failure, stable_group};
use crate::{Cause, Group, Stage, TemplateId};

struct Case {
    facts: Facts<'static>,
    group: Option<Group>,
}

impl Default for Case {
    fn default() -> Case {
        Case {
            facts: Facts {
                is_alone: false,
                is_new: true,
                has_files: false,
                has_restarted: false,
                latest: Some(A.id()),
                attempted: None,
                own_copy: None,
                reloaded_copy: None,
                fallback: Fallback::Available,
                has_failed: false,
                recorded_failure: None,
                failed_start: None,
                awaits_workload: false,
                workload_template: Some(TemplateId::of(OLD)),
                template_if_stable: Some(TemplateId::of(OLD)),
                has_newest_template: true,
                is_undone: false,
                group: None,
                is_uninformed: false,
                is_live: true,
                is_state_usable: true,
                has_request_error: false,
                has_working_canary: false,
                has_canary_candidate: true,
                has_working_peer: true,
            },
            group: Some(stable_group()),
        }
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

    /// The edit `B` is the target, and has this stage.
    fn edit(&mut self, stage: Stage) -> &mut Case {
        (self.group().target, self.group().stage) = (B.id(), stage);
        self.with(|it| it.latest = Some(B.id()))
    }

    fn failed_edit(&mut self) -> &mut Case {
        self.edit(Stage::Failed(failure(PEER, Cause::Health)))
            .with(|it| (it.has_failed, it.recorded_failure) = (true, Some(B.id())))
    }

    /// This Pod has a new template, which has arrived together with `B`.
    fn release(&mut self) -> &mut Case {
        self.edit(Stage::Canary).with(|it| {
            (it.template_if_stable, it.workload_template) = (None, Some(TemplateId::of(NEW)));
        })
    }

    /// The update to that template has ended with this revision.
    fn update_ended(&mut self, revision: Revision) -> &mut Case {
        self.group().template = Some(TemplateId::of(NEW));
        self.group().released_revision = Some(revision.id());
        self
    }

    fn cannot_start(&mut self, revision: Revision) -> &mut Case {
        self.with(|it| it.failed_start = Some(revision.id()))
    }

    fn is_alone(&mut self) -> &mut Case {
        self.group = None;
        self.with(|it| (it.is_alone, it.own_copy) = (true, Some(A.id())))
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            group: self.group.as_ref(),
            ..self.facts
        }
    }

    fn decide(&self) -> Start {
        decide(&self.facts())
    }
}

#[test]
#[rustfmt::skip]
fn start_waits_for_inputs_that_it_needs() {
    assert_table(Case::decide, &[
        ("no edit", |_| {}, Start::Latest(NoEdit)),
        ("no ConfigMaps", |c| c.facts.latest = None, Start::Wait(Missing::ConfigMaps)),
        ("offline start", |c| _ = c.with(|it| (it.has_files, it.is_uninformed) = (true, true)), Start::Cached),
        ("no state yet", |c| c.facts.is_uninformed = true, Start::Wait(Missing::Group)),
        ("no workload, no edit", |c| c.facts.awaits_workload = true, Start::Latest(NoEdit)),
        ("no workload, edit", |c| c.edit(Stage::Proven).facts.awaits_workload = true, Start::Wait(Missing::Workload)),
        ("no workload, outage",
            |c| _ = c.edit(Stage::Proven).with(|it| (it.awaits_workload, it.is_live) = (true, false)), Start::Latest(Passed)),
        ("unread copy", |c| c.failed_edit().facts.fallback = Fallback::Unread, Start::Wait(Missing::StoredCopy)),
        ("unreadable copy",
            |c| _ = c.failed_edit().with(|it| (it.fallback, it.has_request_error) = (Fallback::Unread, true)), Start::Latest(NoFallback)),
        ("unread copy, outage",
            |c| _ = c.failed_edit().with(|it| (it.fallback, it.is_live) = (Fallback::Unread, false)), Start::Latest(NoFallback)),
        ("no copy", |c| c.failed_edit().facts.fallback = Fallback::Missing, Start::Latest(NoFallback)),
    ]);
}

#[test]
#[rustfmt::skip]
fn edit_is_used_once_it_has_passed_canary() {
    assert_table(Case::decide, &[
        ("canary is about to begin", |c| _ = c.edit(Stage::Canary), Start::Fallback(AwaitsCanary)),
        ("not the target yet", |c| c.edit(Stage::Proven).facts.latest = Some(C.id()), Start::Fallback(AwaitsCanary)),
        ("no Pod can be the canary", |c| c.edit(Stage::Canary).facts.has_canary_candidate = false, Start::Latest(NoCanary)),
        ("containers keep exiting", |c| c.edit(Stage::Canary).facts.has_restarted = true, Start::Latest(NoCanary)),
        ("restart during a canary",
            |c| _ = c.edit(Stage::Canary).with(|it| (it.has_restarted, it.has_working_canary) = (true, true)), Start::Fallback(AwaitsCanary)),
        ("unusable state", |c| c.edit(Stage::Canary).facts.is_state_usable = false, Start::Latest(NoCanary)),
        ("already attempted", |c| c.edit(Stage::Canary).facts.attempted = Some(B.id()), Start::Latest(InUse)),
        ("own copy", |c| c.edit(Stage::Canary).facts.own_copy = Some(B.id()), Start::Latest(InUse)),
        ("repairing", |c| _ = c.edit(Stage::Repairing), Start::Latest(Passed)),
        ("proven", |c| _ = c.edit(Stage::Proven), Start::Latest(Passed)),
        ("failed", |c| _ = c.failed_edit(), Start::Fallback(Failed)),
        ("failed, no group", |c| c.failed_edit().group = None, Start::Fallback(Failed)),
    ]);
}

#[test]
#[rustfmt::skip]
fn edit_belongs_to_its_template() {
    assert_table(Case::decide, &[
        ("new template", |c| _ = c.release(), Start::Latest(Release)),
        ("old template", |c| c.edit(Stage::Proven).facts.workload_template = Some(TemplateId::of(NEW)), Start::Fallback(OtherTemplate)),
        ("old template, promoted", |c| c.edit(Stage::Promoted).facts.workload_template = Some(TemplateId::of(NEW)), Start::Latest(Passed)),
        ("undone", |c| c.edit(Stage::Proven).facts.is_undone = true, Start::Fallback(OtherTemplate)),
        ("superseded template", |c| c.release().facts.has_newest_template = false, Start::Latest(Release)),
        ("superseded template, own copy",
            |c| _ = c.release().with(|it| (it.has_newest_template, it.own_copy) = (false, Some(C.id()))), Start::Fallback(OtherTemplate)),
    ]);
}

#[test]
#[rustfmt::skip]
fn program_that_cannot_start_tries_other_revision() {
    assert_table(Case::decide, &[
        ("the edit", |c| _ = c.edit(Stage::Proven).cannot_start(B), Start::Fallback(CannotStart)),
        ("the stable revision", |c| _ = c.edit(Stage::Canary).cannot_start(A), Start::Latest(FallbackCannotStart)),
        ("the own copy", |c| c.edit(Stage::Canary).cannot_start(C).facts.own_copy = Some(C.id()), Start::Latest(FallbackCannotStart)),
        ("an earlier edit", |c| _ = c.edit(Stage::Canary).cannot_start(C), Start::Fallback(AwaitsCanary)),
        ("no edit", |c| _ = c.cannot_start(A), Start::Latest(NoEdit)),
        ("failed edit, a peer works", |c| _ = c.failed_edit().cannot_start(A), Start::Latest(FallbackCannotStart)),
        ("failed edit, nothing works", |c| c.failed_edit().cannot_start(A).facts.has_working_peer = false, Start::Retry),
        ("release", |c| _ = c.release().cannot_start(B), Start::Latest(Release)),
        ("release, own copy", |c| c.release().cannot_start(B).facts.own_copy = Some(A.id()), Start::Fallback(CannotStart)),
        ("failed release", |c| _ = c.release().failed_edit().cannot_start(B), Start::Fallback(CannotStart)),
        ("ended release", |c| _ = c.release().update_ended(B).cannot_start(B), Start::Latest(Release)),
        ("ended release, proven", |c| _ = c.release().update_ended(B).edit(Stage::Proven).cannot_start(B), Start::Fallback(CannotStart)),
        ("edit after a release", |c| _ = c.release().update_ended(C).cannot_start(B), Start::Fallback(CannotStart)),
    ]);
}

#[test]
#[rustfmt::skip]
fn member_that_is_alone_avoids_only_its_failure() {
    assert_table(Case::decide, &[
        ("no failure", |c| _ = c.is_alone(), Start::Any),
        ("failure", |c| _ = c.failed_edit().is_alone(), Start::Fallback(Failed)),
        ("no own copy", |c| c.failed_edit().is_alone().facts.own_copy = None, Start::Any),
        ("own copy cannot start", |c| _ = c.failed_edit().is_alone().cannot_start(A), Start::Retry),
        ("newer edit", |c| c.failed_edit().is_alone().cannot_start(A).facts.latest = Some(C.id()), Start::Fallback(Failed)),
    ]);
}

#[test]
#[rustfmt::skip]
fn stored_copy_is_read_only_if_needed() {
    let awaits = |case: &Case| awaits_stored_copy(&Facts { fallback: Fallback::Unread, ..case.facts() });
    assert_table(awaits, &[
        ("no edit", |_| {}, false),
        ("proven edit", |c| _ = c.edit(Stage::Proven), false),
        ("edit that cannot start", |c| _ = c.edit(Stage::Proven).cannot_start(B), true),
        ("first files of a release", |c| _ = c.release(), true),
        ("later files of a release", |c| c.release().facts.has_files = true, false),
        ("running program, canary", |c| _ = c.edit(Stage::Canary).with(|it| (it.is_new, it.has_files) = (false, true)), false),
        ("running program, failure", |c| _ = c.failed_edit().with(|it| (it.is_new, it.has_files) = (false, true)), true),
    ]);
}
