//! Measures how the cost of a change grows with the size of the input, for `make growth`. The inputs are fixed, and no
//! cluster, process or disk is involved.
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

mod work {
    pub mod growth;
    pub mod inputs;
    pub mod plot;
    pub mod report;
}
#[path = "budgets/measure.rs"]
#[expect(dead_code, reason = "the budgets benchmark uses the rest")]
mod measure;

use std::fs;
use std::path::Path;

use work::growth;
use work::report::Section;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = arguments
        .iter()
        .map(String::as_str)
        .filter(|word| !word.starts_with('-'))
        .collect();
    match args.as_slice() {
        // Each measurement runs in a child process of this program.
        ["point", rest @ ..] => growth::print(rest),
        ["growth"] => write(&growth::measure(None)),
        ["growth", name] => print!("{}", text(&growth::measure(Some(name)))),
        _ => eprintln!("usage: work growth [NAME]"),
    }
}

fn text(sections: &[Section]) -> String {
    let parts: Vec<String> = sections.iter().map(Section::markdown).collect();
    parts.join("\n")
}

/// The markers around the generated part of `benches/README.md`.
const BEGIN: &str = "<!-- made by `make growth` -->\n";
const END: &str = "<!-- until here -->\n";

/// Writes the charts and tables to the documentation.
fn write(sections: &[Section]) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches");
    for section in sections {
        fs::write(dir.join(section.chart_path()), section.svg()).expect("the chart is written");
    }
    let (path, generated) = (dir.join("README.md"), text(sections));
    let page = fs::read_to_string(&path).expect("the page");
    let (before, rest) = page.split_once(BEGIN).expect("the start marker");
    let (_, after) = rest.split_once(END).expect("the end marker");
    fs::write(&path, format!("{before}{BEGIN}{generated}{END}{after}"))
        .expect("the page is written");
    print!("{generated}");
}
