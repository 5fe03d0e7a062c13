//! Tests which change the command takes for its own. The first two polls of each sequence are early.

use kubesup_rollout::{ConfigMapRevision, ConfigMapRevisionId, TemplateId};

use super::Progress::{Decided, Ended, Started, Unnoticed};
use super::{Mismatch, Pin, Progress, Request};

fn id(name: &str) -> ConfigMapRevisionId {
    ConfigMapRevision::new([(name.into(), [].into())].into()).id()
}

/// Returns a poll in which the Pod template and the members name the same ConfigMap.
fn edit(revision: &str, progress: Progress) -> Request {
    Request {
        of_template: Some(id(revision)),
        of_members: Some((vec!["config".to_owned()], id(revision))),
        progress,
        ..Request::default()
    }
}

/// Returns the first mismatch.
fn run(wanted: Option<&str>, polls: &[Request]) -> Result<(), Mismatch> {
    let mut pin = Pin::new(wanted.map(id));
    let mut polls = polls.iter().enumerate();
    polls.try_for_each(|(number, it)| pin.check(it, number < 2, it.progress == Ended))
}

fn replaced(own: &str, latest: &str) -> Result<(), Mismatch> {
    let (own, latest) = (id(own), id(latest));
    Err(Mismatch::Replaced { own, latest })
}

#[test]
fn unfinished_revision_is_pinned_at_first_poll() {
    for progress in [Unnoticed, Started] {
        for other in [edit("a", Ended), edit("c", Unnoticed)] {
            let polls = [edit("b", progress), other.clone()];
            let latest = other.of_template.unwrap();
            let own = id("b");
            assert_eq!(run(None, &polls), Err(Mismatch::Replaced { own, latest }));
        }
    }
}

#[test]
fn only_early_apply_replaces_decided_revision() {
    let (a, b) = (|| edit("a", Decided), || edit("b", Started));
    assert_eq!(run(None, &[a(), b(), b(), edit("b", Ended)]), Ok(()));
    assert_eq!(run(None, &[a(), b(), a()]), replaced("b", "a"));
    assert_eq!(run(None, &[a(), a(), a(), b()]), replaced("a", "b"));
}

#[test]
fn release_with_new_names_pins_revision_of_template() {
    let release = |members| Request {
        of_template: Some(id("b")),
        ..edit(members, Decided)
    };
    let done = Request {
        of_members: Some((vec!["config-2".to_owned()], id("b"))),
        ..edit("b", Ended)
    };
    // The previous ConfigMap is pruned while the old Pods still name it.
    let polls = [release("a"), release("a"), release("pruned"), done];
    assert_eq!(run(None, &polls), Ok(()));
    assert_eq!(run(Some("b"), &polls), Ok(()));
    assert!(run(Some("a"), &polls).is_err());
    let undone = [release("a"), edit("a", Decided)];
    assert_eq!(run(None, &undone), replaced("b", "a"));
}

#[test]
fn config_map_that_only_image_names_is_pinned() {
    for of_template in [None, Some(id("part"))] {
        let poll = |revision, progress| Request {
            of_template,
            ..edit(revision, progress)
        };
        let polls = [poll("b", Started), poll("b", Ended)];
        assert_eq!(run(Some("b"), &polls), Ok(()));
        let polls = [poll("b", Started), poll("a", Ended)];
        assert_eq!(run(None, &polls), replaced("b", "a"));
    }
}

#[test]
fn unknown_revision_is_pinned_later() {
    let unknown = Request::default;
    let mut polls = vec![unknown(), unknown(), unknown(), edit("b", Started)];
    polls.extend([unknown(), edit("b", Started)]);
    for wanted in [None, Some("b")] {
        assert_eq!(run(wanted, &polls), Ok(()));
        let polls = [&polls[..], &[edit("a", Ended)]].concat();
        assert_eq!(run(wanted, &polls), replaced("b", "a"));
    }
    let result = Pin::new(Some(id("b"))).check(&unknown(), false, true);
    assert_eq!(result, Err(Mismatch::Unknown(id("b"))));
}

#[test]
fn named_revision_must_arrive_early() {
    let (a, b) = (|| edit("a", Started), || edit("b", Started));
    assert_eq!(run(Some("b"), &[a(), a(), b()]), Ok(()));
    let (wanted, latest) = (id("b"), id("a"));
    assert_eq!(
        run(Some("b"), &[a(), a(), a()]),
        Err(Mismatch::NotLatest { wanted, latest })
    );
}

#[test]
fn undo_of_release_is_mismatch_but_restart_is_not() {
    let poll = |template| Request {
        template: Some(TemplateId::of(template)),
        replaced_template: (template != "old").then(|| TemplateId::of("old")),
        ..edit("a", Decided)
    };
    let after_release = |template| run(None, &[poll("old"), poll("new"), poll(template)]);
    assert_eq!(after_release("restarted"), Ok(()));
    assert_eq!(after_release("old"), Err(Mismatch::Undone));
}
