//! What holds whatever others write: one file for each kind of input that kubesup reads from outside. `make fuzz` looks for input
//! that breaks it; what is kept in `corpus` is tried once with every `make test`. Part of the unit tests: it looks inside.

mod cache;
pub(crate) mod corpus;
mod documents;
mod history;
mod lease;
mod manifests;
mod search;
mod settings;
mod templates;

use std::panic::catch_unwind;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use kubesup_http::tests::hostile as requests;

/// A kind of input.
pub(crate) struct Target {
    pub(crate) name: &'static str,
    /// Inputs that reach what others do not, in the form of [`corpus`].
    pub(crate) kept: &'static str,
    property: fn(&[u8]),
}

macro_rules! target {
    ($name:ident) => {
        Target {
            name: stringify!($name),
            kept: include_str!(concat!("corpus/", stringify!($name), ".txt")),
            property: $name::hold,
        }
    };
}

/// All of them.
pub(crate) static TARGETS: [Target; 8] = [
    target!(templates),
    target!(documents),
    target!(manifests),
    target!(lease),
    target!(cache),
    target!(history),
    target!(requests),
    target!(settings),
];

/// What the longest input may take of a processor, as the tests are built: a hundred times what most take.
const LONGEST: Duration = Duration::from_secs(10);

impl Target {
    /// Panics when the input breaks something.
    pub(crate) fn hold(&self, input: &[u8]) {
        let began = spent();
        (self.property)(input);
        let took = spent().saturating_sub(began);
        assert!(took < LONGEST, "{took:?} for {} bytes", input.len());
    }
}

/// What this thread has had of a processor: others do not count.
fn spent() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// What is shown is one line, of which a terminal takes nothing for an order.
#[track_caller]
fn is_one_line(message: &str) {
    assert_eq!(kubesup_common::printable::line(message), message);
}

fn keeps(name: &str) {
    let target = TARGETS.iter().find(|target| target.name == name);
    let target = target.expect("a target of this name");
    let inputs = corpus::read(target.kept);
    assert!(!inputs.is_empty());
    for input in inputs {
        let held = catch_unwind(|| target.hold(&input));
        assert!(held.is_ok(), "{name}: {}", corpus::line(&input));
    }
}

#[test]
fn whatever_templates_say_they_end_within_their_budget() {
    keeps("templates");
}

#[test]
fn whatever_documents_say_they_are_a_table_of_their_size_or_a_problem() {
    keeps("documents");
}

#[test]
fn whatever_manifests_say_they_are_a_world_or_a_list_of_problems() {
    keeps("manifests");
}

#[test]
fn whatever_a_lease_says_two_never_lead() {
    keeps("lease");
}

#[test]
fn whatever_a_cache_says_it_is_whole_or_not_used() {
    keeps("cache");
}

#[test]
fn whatever_a_record_says_the_history_goes_on() {
    keeps("history");
}

#[test]
fn whatever_is_requested_is_answered_and_nothing_told_without_the_token() {
    keeps("requests");
}

#[test]
fn whatever_settings_say_they_are_settings_or_a_list_of_problems() {
    keeps("settings");
}

#[test]
fn all_kept_inputs_are_small() {
    let sizes = TARGETS.iter().map(|target| target.kept.len());
    assert!(sizes.sum::<usize>() < 200_000);
}
