//! Every bound is written down: docs/reference/limits.md is made from the constants and what their docs say, and a constant
//! that says nothing fails here. Reads the source as text.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// Constants with these types may be bounds.
const TYPES: [&str; 9] = [
    "Duration", "f64", "i64", "u128", "u16", "u32", "u64", "u8", "usize",
];

/// The page's sections: what a reader looks for, and the files whose bounds it has, in this order.
const SECTIONS: [(&str, &[&str]); 8] = [
    ("HTTP", &["http"]),
    (
        "Templates, documents, schemas, files of a package",
        &[
            "render/template",
            "render/package",
            "supervisor/package",
            "render/revision.rs",
            "service/rendering.rs",
            "supervisor/worker.rs",
        ],
    ),
    (
        "Processes, their output and their end",
        &[
            "os/process",
            "lifecycle/machine",
            "lifecycle/restart.rs",
            "lifecycle/health.rs",
            "lifecycle/stop.rs",
            "lifecycle/suitability.rs",
            "service/ending.rs",
            "supervisor",
            "os/log.rs",
        ],
    ),
    ("Files", &["os/files"]),
    ("The API server", &["cluster"]),
    (
        "The lead",
        &["election", "service/leadership", "common/settings/lease.rs"],
    ),
    (
        "History, Events, last words",
        &[
            "service/history",
            "service/announce",
            "service/termination.rs",
        ],
    ),
    ("Everything else", &[""]),
];

const PAGE: &str = "docs/reference/limits.md";
const HEAD: &str = "# Limits\n\n\
Every bound of kubesup: what is bounded, at which number and why, and what happens there. Made from the constants in the source \
by `KUBESUP_WRITE_DOCS=1 cargo test limits`; a test fails when one is missing. What can be set is in [config/kubesup.yaml](../../config/kubesup.yaml).\n";

#[derive(Debug)]
struct Bound {
    /// The file below `src`.
    file: String,
    name: String,
    value: String,
    what: String,
    why: String,
    at: String,
}

fn root() -> PathBuf {
    crate::support::repository().to_owned()
}

/// All source files that are no tests.
fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    let mut entries: Vec<PathBuf> = fs::read_dir(folder)
        .expect("a folder of the source")
        .map(|entry| entry.expect("an entry").path())
        .collect();
    entries.sort();
    for path in entries {
        let name = path.file_name().expect("a name").to_string_lossy();
        if path.is_dir() && name != "tests" && name != "test_support" {
            sources(&path, found);
        } else if name.ends_with(".rs") && name != "tests.rs" {
            found.push(path);
        }
    }
}

/// The bounds of a file, and the constants that do not say whether they are one.
fn bounds(file: &str, text: &str) -> (Vec<Bound>, Vec<String>) {
    let (mut bounds, mut silent) = (Vec::new(), Vec::new());
    let mut docs: Vec<&str> = Vec::new();
    // The tests of a file stand at its end.
    let text = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .expect("a part");
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        let line = line.trim();
        if let Some(doc) = line.strip_prefix("///") {
            docs.push(doc.trim());
            continue;
        }
        if line.starts_with("#[") {
            continue;
        }
        let mut declaration = line.to_owned();
        if is_declaration(&declaration) {
            while !declaration.ends_with(';') {
                let Some(more) = lines.next() else { break };
                declaration.push(' ');
                declaration.push_str(more.trim());
            }
            match bound(file, &declaration, &docs) {
                Some(Ok(bound)) => bounds.push(bound),
                Some(Err(name)) => silent.push(format!("{file}: {name}")),
                None => {}
            }
        }
        docs.clear();
    }
    (bounds, silent)
}

fn is_declaration(line: &str) -> bool {
    let line = line
        .split_once("const ")
        .filter(|(before, _)| before.is_empty() || before.starts_with("pub"));
    line.is_some_and(|(_, rest)| !rest.starts_with("fn "))
}

/// `None`: a constant that cannot be a bound. `Err`: one that does not say.
fn bound(file: &str, declaration: &str, docs: &[&str]) -> Option<Result<Bound, String>> {
    let (_, rest) = declaration.split_once("const ")?;
    let (name, rest) = rest.split_once(':')?;
    let (kind, value) = rest.split_once('=')?;
    if !TYPES.contains(&kind.trim()) {
        return None;
    }
    if docs.iter().any(|line| line.starts_with("Not a limit")) {
        return None;
    }
    let part = |from: &str, to: &[&str]| -> Option<String> {
        let mut lines = docs.iter().skip_while(|line| !line.starts_with(from));
        let first = lines.next()?.strip_prefix(from)?.trim();
        let rest = lines
            .take_while(|line| !line.is_empty() && !to.iter().any(|next| line.starts_with(next)))
            .copied();
        Some(
            std::iter::once(first)
                .chain(rest)
                .collect::<Vec<_>>()
                .join(" "),
        )
    };
    let what: Vec<&str> = docs
        .iter()
        .copied()
        .take_while(|line| !line.is_empty())
        .collect();
    let (Some(why), Some(at)) = (part("Limit:", &["At it:"]), part("At it:", &["Limit:"])) else {
        return Some(Err(name.to_owned()));
    };
    Some(Ok(Bound {
        file: file.to_owned(),
        name: name.to_owned(),
        value: shown(value.trim().trim_end_matches(';').trim()),
        what: what.join(" "),
        why,
        at,
    }))
}

/// A value as people write it.
fn shown(value: &str) -> String {
    for (call, unit) in [
        ("Duration::from_secs(", "s"),
        ("Duration::from_millis(", "ms"),
        ("Duration::from_micros(", "µs"),
        ("Duration::from_mins(", "min"),
        ("Duration::from_hours(", "h"),
    ] {
        if let Some(number) = value.strip_prefix(call) {
            return format!("{} {unit}", number.trim_end_matches(')'));
        }
    }
    if let Some(count) = value.strip_suffix(" << 20") {
        return format!("{count} MiB");
    }
    match value.split(" * ").collect::<Vec<_>>()[..] {
        [count, "1024"] => format!("{count} KiB"),
        [count, "1024", "1024"] => format!("{count} MiB"),
        [plain] => plain.replace('_', ","),
        _ => format!("`{value}`"),
    }
}

fn cell(text: &str) -> String {
    let text = text.trim_end_matches('.').replace('|', "\\|");
    // Links of the source lead nowhere on a page.
    text.replace("[`", "`").replace("`]", "`")
}

fn page(bounds: &[Bound]) -> String {
    let mut page = HEAD.to_owned();
    let mut left: Vec<&Bound> = bounds.iter().collect();
    for (title, places) in SECTIONS {
        let is_here = |bound: &&Bound| {
            let more_exact = SECTIONS
                .iter()
                .flat_map(|(other, places)| places.iter().filter(move |_| *other != title));
            let longest = |places: &mut dyn Iterator<Item = &&str>| {
                places
                    .filter(|place| {
                        let rest = bound.file.strip_prefix(**place);
                        rest.is_some_and(|rest| {
                            place.is_empty()
                                || rest.is_empty()
                                || rest.starts_with('/')
                                || rest.starts_with('.')
                        })
                    })
                    .map(|place| place.len() + 1)
                    .max()
                    .unwrap_or(0)
            };
            let here = longest(&mut places.iter());
            here > 0 && here > longest(&mut more_exact.into_iter())
        };
        let (here, rest): (Vec<_>, Vec<_>) = left.into_iter().partition(is_here);
        left = rest;
        if here.is_empty() {
            continue;
        }
        let _ = write!(
            page,
            "\n## {title}\n\n| what | limit | why | what happens there |\n|---|---|---|---|\n"
        );
        for bound in here {
            let _ = writeln!(
                page,
                "| {} | {} | {} | {} |",
                cell(&bound.what),
                bound.value,
                cell(&bound.why),
                cell(&bound.at)
            );
        }
    }
    assert!(left.is_empty(), "in no section: {left:?}");
    page
}

fn all() -> (Vec<Bound>, Vec<String>) {
    let (mut files, mut found, mut silent) = (Vec::new(), Vec::new(), Vec::new());
    let src = root().join("src");
    sources(&src, &mut files);
    for path in files {
        let text = fs::read_to_string(&path).expect("a source file");
        let file = path
            .strip_prefix(&src)
            .expect("below src")
            .to_string_lossy();
        let (bounds, without) = bounds(&file, &text);
        found.extend(bounds);
        silent.extend(without);
    }
    (found, silent)
}

#[test]
fn every_constant_that_may_be_a_bound_says_what_it_bounds_why_and_what_happens_there() {
    let (_, silent) = all();
    assert!(
        silent.is_empty(),
        "say `Limit:` and `At it:` in their docs, or `Not a limit` and why:\n{}",
        silent.join("\n")
    );
}

#[test]
fn the_page_of_limits_has_every_bound_as_the_source_has_it() {
    let (bounds, _) = all();
    assert!(bounds.len() > 50, "only {} found", bounds.len());
    let page = page(&bounds);
    let path = root().join(PAGE);
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        fs::write(&path, &page).expect("the page is written");
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "{PAGE} is not what the constants say; run KUBESUP_WRITE_DOCS=1 cargo test limits"
    );
}

#[test]
fn a_bound_without_its_reason_is_found() {
    let text = "/// Things.\n///\n/// Limit: many.\n/// At it: less.\nconst A: usize = 4 * 1024;\n\
        /// Other things.\npub(super) const B: Duration = Duration::from_secs(1);\n\
        /// The mode.\n/// Not a limit: it is a mode.\nconst C: u32 = 1;\nconst D: &str = \"\";\n";
    let (bounds, silent) = bounds("a.rs", text);
    let [bound] = &bounds[..] else {
        panic!("{bounds:?}")
    };
    assert_eq!(
        [
            &bound.name,
            &bound.value,
            &bound.what,
            &bound.why,
            &bound.at
        ],
        ["A", "4 KiB", "Things.", "many.", "less."]
    );
    assert_eq!(silent, ["a.rs: B"]);
}
