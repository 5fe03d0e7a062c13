//! Counts the instructions of common operations with gungraun. `make guard` compares them with a baseline commit.
#![allow(
    missing_docs,
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    reason = "gungraun generates the harness"
)]

#[path = "work/inputs.rs"]
#[expect(dead_code, reason = "`make growth` uses the other inputs")]
mod inputs;

use std::hint::black_box;

use gungraun::{
    Callgrind, EventKind, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main,
};
use inputs::{SECOND, Workload};
use kubesup::bench_harness::{BenchHarness, ObjectUpdate};

/// The allowed increase in percent. Random hash map seeds change the counts by up to 2%.
const TOLERANCE: f64 = 3.0;

/// A running service and the operations to measure on it.
struct Scenario {
    bench: BenchHarness,
    operations: Vec<Operation>,
}

enum Operation {
    /// Processes a watch update.
    Observe(ObjectUpdate),
    /// Processes a watch update, renders the files and applies them.
    Apply(ObjectUpdate),
    /// Chooses the action for the changed files.
    Plan,
    /// Renders the package.
    Render,
    /// Serializes the `/services` response.
    Services,
}

impl Scenario {
    /// Prepares `count` operations. The first fifth runs unmeasured, to fill the caches and the history.
    fn new(workload: Workload, count: usize, operation: fn(ObjectUpdate) -> Operation) -> Scenario {
        let Workload { bench, change } = workload;
        let mut operations: Vec<_> = (0..count).map(change).map(operation).collect();
        let measured = operations.split_off(count / 5);
        Scenario {
            bench: Scenario { bench, operations }.run(),
            operations: measured,
        }
    }

    fn run(self) -> BenchHarness {
        let mut bench = self.bench;
        for operation in self.operations {
            match operation {
                Operation::Observe(change) => bench.apply(change),
                Operation::Apply(change) => {
                    bench.apply(change);
                    bench.advance(SECOND);
                }
                Operation::Plan => _ = black_box(bench.plan()),
                Operation::Render => _ = black_box(bench.render()),
                Operation::Services => _ = black_box(bench.services()),
            }
        }
        bench
    }
}

/// Returns a group of 1,000 members in which one endpoint changes. No template reads the members.
fn large_group() -> Workload {
    inputs::members(1000, "{{cfg.number}}")
}

/// Returns the same group, in which a ConfigMap changes.
fn large_group_with_edits() -> Workload {
    Workload {
        change: inputs::typical().change,
        ..large_group()
    }
}

/// Returns a package with 50 files, after an edit that changed one of them.
fn one_changed_file() -> Workload {
    let mut workload = inputs::templates(50, 1);
    workload.bench.apply((workload.change)(0));
    workload.bench.advance(SECOND);
    assert_eq!(workload.bench.plan().0, 1);
    workload
}

// gungraun counts neither the arguments nor dropping the result.
#[library_benchmark]
#[bench::observe_endpoint(Scenario::new(large_group(), 30, Operation::Observe))]
#[bench::observe_edit(Scenario::new(inputs::typical(), 100, Operation::Observe))]
#[bench::apply_edit(Scenario::new(inputs::typical(), 100, Operation::Apply))]
#[bench::apply_edit_in_large_group(Scenario::new(large_group_with_edits(), 100, Operation::Apply))]
#[bench::plan(Scenario::new(one_changed_file(), 1000, |_| Operation::Plan))]
#[bench::render(Scenario::new(inputs::typical(), 100, |_| Operation::Render))]
#[bench::services(Scenario::new(inputs::typical(), 1000, |_| Operation::Services))]
fn instructions(scenario: Scenario) -> BenchHarness {
    black_box(scenario.run())
}

library_benchmark_group!(name = operations, benchmarks = [instructions]);

main!(
    config = LibraryBenchmarkConfig::default()
        .tool(Callgrind::with_args(["--cache-sim=no"]).soft_limits([(EventKind::Ir, TOLERANCE)])),
    library_benchmark_groups = operations
);
