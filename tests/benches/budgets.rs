//! `make bench`: measures kubesup against its performance budgets and prints the table for `docs/measurements.md`.
//!
//! The benchmark uses the optimized binary, a real API server and real processes. Timings are medians, and ratios compare
//! interleaved measurements. The exit status is 1 if a budget is missed.
#![expect(
    unreachable_pub,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    reason = "a benchmark reads clocks and prints results"
)]

mod budgets {
    pub mod baseline;
    pub mod binds;
    pub mod comparison;
    pub mod edits;
    pub mod endpoints;
    pub mod footprint;
    pub mod http;
    pub mod init;
    pub mod measure;
    pub mod rollout;
    pub mod start;
}

use budgets::measure::Row;
use budgets::{
    baseline, binds, comparison, edits, endpoints, footprint, http, init, rollout, start,
};
use kubesup_e2e as support;

/// A section of the table: its command-line name and the function that measures it.
type Part = (&'static str, fn() -> Vec<Row>);

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let args: Vec<&str> = arguments.iter().skip(1).map(String::as_str).collect();
    match args.as_slice() {
        // The baselines run as child processes of this program.
        ["bare-axum", body] => return baseline::axum(body),
        ["bare-watch", rest @ ..] => return baseline::watch_config_map(rest),
        ["bare-watch-slice", rest @ ..] => return baseline::watch_slice(rest),
        _ => {}
    }
    // `make bench PART=NAME` measures only the named section.
    let filter = args.iter().find(|word| !word.starts_with('-'));
    let parts: [Part; 9] = [
        ("footprint", footprint::measure),
        ("start", start::measure),
        ("edits", edits::measure),
        ("binds", binds::measure),
        ("http", http::measure),
        ("endpoints", endpoints::measure),
        ("init", init::measure),
        ("idle", footprint::idle_requests),
        ("rollout", rollout::measure),
    ];
    let known = parts.map(|(name, _)| name);
    if let Some(unknown) = filter.filter(|name| !known.contains(name)) {
        eprintln!(
            "unknown part {unknown}: expected one of {}",
            known.join(", ")
        );
        std::process::exit(2);
    }
    let selected = parts
        .into_iter()
        .filter(|(name, _)| filter.is_none_or(|filter| name == filter));
    if let Some(others) = std::env::var_os("KUBESUP_COMPARE").filter(|others| !others.is_empty()) {
        // Skip `idle` and `rollout`, because a request count of zero has no ratio.
        let timed = selected.filter(|(name, _)| !["idle", "rollout"].contains(name));
        return comparison::compare(
            std::env::split_paths(&others).collect(),
            timed.map(|(_, part)| part),
        );
    }
    println!("\n| metric | measured | baseline | budget | |");
    println!("|---|---|---|---|---|");
    let mut missed = 0;
    for row in selected.flat_map(|(_, measure)| measure()) {
        println!("{row}");
        missed += u32::from(!row.meets_budget());
    }
    println!("\n{missed} budgets missed");
    if missed > 0 {
        std::process::exit(1);
    }
}
