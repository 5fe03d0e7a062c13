//! `make fleet`: runs many supervisors as local processes against one real API server and prints the table for
//! `docs/scale.md`. The baselines come from the same run.
#![expect(
    unreachable_pub,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::indexing_slicing,
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    reason = "a benchmark reads clocks, prints results and panics on errors"
)]

mod fleet {
    pub mod bounds;
    pub mod counts;
    pub mod group;
    pub mod keeper;
    pub mod parts;
    pub mod roll;
    pub mod supervisors;
    pub mod table;
}
#[path = "budgets/measure.rs"]
#[expect(dead_code, reason = "the budgets benchmark uses the rest")]
mod measure;

use fleet::bounds::{Machine, raise_open_files};
use fleet::group::Group;
use fleet::keeper::keep;
use fleet::parts::{PARTS, Part};
use fleet::supervisors::Supervisors;
use fleet::table::{Figure, Table};
use kubesup_e2e as support;

const SUPERVISORS: usize = 1000;
/// The modes to measure: the column name and the HTTP listen address.
const WAYS: [(&str, &str); 2] = [("no HTTP", "none"), ("HTTP", "127.0.0.1:0")];

fn main() {
    // `cargo bench --bench fleet -- 50 edit` runs 50 supervisors and measures only `edit` and the required `start`.
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words = arguments.iter().filter(|word| !word.starts_with('-'));
    let (numbers, names): (Vec<&String>, Vec<&String>) =
        words.partition(|word| word.parse::<usize>().is_ok());
    let supervisors = numbers.first().and_then(|number| number.parse().ok());
    let supervisors = supervisors.unwrap_or(SUPERVISORS).max(1);
    let known = PARTS.map(|part| part.name);
    if let Some(unknown) = names.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("unknown scenario {unknown}: expected one of {}", known.join(", "));
        std::process::exit(2);
    }
    let is_wanted = |part: &Part| {
        names.is_empty() || part.name == "start" || names.iter().any(|name| *name == part.name)
    };
    let parts: Vec<Part> = PARTS.into_iter().filter(is_wanted).collect();
    keep(|| {
        let lacks = Machine::this().lacks(supervisors as u64);
        if !lacks.is_empty() {
            eprintln!("{}", lacks.join("\n"));
            std::process::exit(1);
        }
        raise_open_files();
        println!("\n{}", measure_all(supervisors, &parts));
    });
}

fn measure_all(supervisors: usize, parts: &[Part]) -> Table {
    eprintln!("creating {supervisors} Pods");
    let group = Group::new(supervisors);
    let mut bare = vec![Vec::new(); parts.len()];
    for count in [0, 1] {
        let mut few = Supervisors::new(&group, count, "none");
        let figures = bare.iter_mut().zip(parts);
        for (figures, part) in figures.filter(|(_, part)| part.bare == count) {
            *figures = measure_part(part, &mut few);
        }
    }
    let columns = WAYS.map(|(name, listen)| {
        eprintln!("{supervisors} supervisors, {name}");
        let mut all = Supervisors::new(&group, supervisors, listen);
        let figures = parts.iter().flat_map(|part| measure_part(part, &mut all));
        (name, figures.collect())
    });
    Table {
        supervisors,
        bare: bare.concat(),
        columns: columns.into(),
    }
}

fn measure_part(part: &Part, supervisors: &mut Supervisors<'_>) -> Vec<Figure> {
    eprintln!("  {}, {}", part.name, supervisors.count);
    let figures = (part.measure)(supervisors);
    // Print the results as progress output, because the table comes only at the end.
    for figure in &figures {
        eprintln!("    {figure}");
    }
    figures
}
