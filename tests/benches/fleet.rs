//! `make fleet`: runs many supervisors as local processes against one real API server and prints the tables for
//! `docs/measurements.md`. The baselines come from the same run. The exit status is 1 if a budget is missed.
//!
//! The budgets are set for 1,000 Pods, so a smaller run can miss them without a regression. Garbage collection varies
//! the API server's memory. With fewer than a few hundred Pods, use the row `heap and stacks in use`.
#![expect(
    unreachable_pub,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    reason = "a benchmark reads clocks and prints results"
)]

mod fleet {
    pub mod bounds;
    pub mod canary;
    pub mod cleanup;
    pub mod counts;
    pub mod group;
    pub mod hook_events;
    pub mod scenarios;
    pub mod supervisors;
    pub mod table;
}
#[path = "budgets/measure.rs"]
#[expect(dead_code, reason = "the budgets benchmark uses the rest")]
mod measure;

use fleet::bounds::{Machine, raise_open_files};
use fleet::canary;
use fleet::cleanup::run_with_cleanup;
use fleet::group::Group;
use fleet::scenarios::{SCENARIOS, Scenario};
use fleet::supervisors::Supervisors;
use fleet::table::{Measurement, Table};
use kubesup_e2e as support;

const SUPERVISORS: usize = 1000;
/// The modes to measure: the column name and the HTTP listen address.
const MODES: [(&str, &str); 2] = [("no HTTP", "none"), ("HTTP", "127.0.0.1:0")];

fn main() {
    // `make fleet N=50 PART=edit` runs 50 supervisors and measures only `edit` and the required `start`.
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let args = arguments.iter().filter(|word| !word.starts_with('-'));
    let (numbers, names): (Vec<&String>, Vec<&String>) =
        args.partition(|word| word.parse::<usize>().is_ok());
    let supervisors = numbers.first().and_then(|number| number.parse().ok());
    let supervisors = supervisors.unwrap_or(SUPERVISORS).max(1);
    let mut known = SCENARIOS.map(|scenario| scenario.name).to_vec();
    known.push(canary::NAME);
    if let Some(unknown) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!(
            "unknown scenario {unknown}: expected one of {}",
            known.join(", ")
        );
        std::process::exit(2);
    }
    let wants_scenarios = names.is_empty() || names.iter().any(|name| *name != canary::NAME);
    let is_large = supervisors > canary::MAX_SMALL_GROUP;
    let names_canary = names.iter().any(|name| *name == canary::NAME);
    if names_canary && !is_large {
        eprintln!(
            "cannot measure a large group of {supervisors} Pods: set N above {}",
            canary::MAX_SMALL_GROUP
        );
        std::process::exit(2);
    }
    let wants_canary = names_canary || (names.is_empty() && is_large);
    let is_selected = |scenario: &Scenario| {
        names.is_empty()
            || scenario.name == "start"
            || names.iter().any(|name| *name == scenario.name)
    };
    let parts: Vec<Scenario> = SCENARIOS.into_iter().filter(is_selected).collect();
    run_with_cleanup(|| {
        let shortages = Machine::this().shortages(supervisors as u64);
        if !shortages.is_empty() {
            eprintln!("{}", shortages.join("\n"));
            std::process::exit(1);
        }
        raise_open_files();
        let mut missed = 0;
        if wants_canary {
            let results = canary::Results::measure(supervisors);
            missed += results.missed_budgets();
            println!("\n{results}");
        }
        if wants_scenarios {
            let table = measure_all(supervisors, &parts);
            missed += table.missed_budgets();
            println!("\n{table}");
        }
        println!("{missed} budgets missed");
        if missed > 0 {
            std::process::exit(1);
        }
    });
}

fn measure_all(supervisors: usize, parts: &[Scenario]) -> Table {
    eprintln!("creating {supervisors} Pods");
    let group = Group::new(supervisors);
    let mut bare = vec![Vec::new(); parts.len()];
    for count in [0, 1] {
        let mut few = Supervisors::new(&group, count, "none");
        let results = bare.iter_mut().zip(parts);
        for (results, scenario) in results.filter(|(_, scenario)| scenario.baseline_count == count)
        {
            *results = measure_scenario(scenario, &mut few);
        }
    }
    let columns = MODES.map(|(name, listen)| {
        eprintln!("{supervisors} supervisors, {name}");
        let mut all = Supervisors::new(&group, supervisors, listen);
        let results = parts
            .iter()
            .flat_map(|scenario| measure_scenario(scenario, &mut all));
        (name, results.collect())
    });
    Table {
        supervisors,
        baseline: bare.concat(),
        columns: columns.into(),
    }
}

fn measure_scenario(scenario: &Scenario, supervisors: &mut Supervisors<'_>) -> Vec<Measurement> {
    eprintln!("  {}, {}", scenario.name, supervisors.count);
    let results = (scenario.measure)(supervisors);
    // Print the results as progress output, because the table comes only at the end.
    for result in &results {
        eprintln!("    {result}");
    }
    results
}
