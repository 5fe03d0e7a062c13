//! The import rules between modules, as ARCHITECTURE.md states them. Reads the source as text.
//!
//! `core` imports `core` alone. A part of `shell` imports `core`, the instruments that all have, and no other part, but where
//! [`BESIDE`] says so. `commands` and `app` import everything.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// What every part of `shell` may use: the clock, the metrics, and what is said.
const INSTRUMENTS: [&str; 3] = ["clock", "metrics", "outlet"];

/// The parts of `shell` that stand on others.
const BESIDE: [(&str, &[&str]); 2] = [
    ("manifests", &["files"]),
    ("supervise", &["files", "process"]),
];

const FORBIDDEN_IN_CORE: &[&str] = &[
    "tokio",
    "kube::",
    "axum",
    "notify",
    "std::fs",
    "std::env",
    "Instant",
    "SystemTime",
    "Timestamp::now",
    "tracing",
];

struct Source {
    path: PathBuf,
    /// `core`, `shell`, `commands`, `app`, and what is below: `core::world`.
    part: [String; 2],
    text: String,
}

fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut sources = Vec::new();
    let mut directories = vec![root.clone()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("src").flatten() {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let relative = path.strip_prefix(&root).expect("below src").to_owned();
                let mut names = relative.iter().map(|name| {
                    let name = name.to_string_lossy();
                    name.trim_end_matches(".rs").to_owned()
                });
                let mut next = || names.next().unwrap_or_default();
                let text = fs::read_to_string(&path).expect("a source file");
                sources.push(Source {
                    part: [next(), next()],
                    path: relative,
                    text: code(&text),
                });
            }
        }
    }
    sources
}

/// The code without comments and without its unit tests, which may do what they like.
fn code(text: &str) -> String {
    let begins =
        ["mod tests {", "pub(crate) mod tests {"].map(|begin| format!("#[cfg(test)]\n{begin}"));
    let end = begins.iter().filter_map(|begin| text.find(begin)).min();
    let code = text.get(..end.unwrap_or(text.len())).unwrap_or_default();
    code.lines()
        .map(|line| line.split("//").next().unwrap_or_default())
        .collect::<Vec<_>>()
        .join("\n")
}

/// The parts that a text names as `crate::x::y` or `crate::x::{y, z}`.
fn imports(text: &str) -> BTreeSet<[String; 2]> {
    let mut found = BTreeSet::new();
    for rest in text.split("crate::").skip(1) {
        let (first, rest) = word(rest);
        let rest = rest.strip_prefix("::").unwrap_or_default();
        for name in first_names(rest) {
            found.insert([first.to_owned(), name]);
        }
    }
    found
}

/// What follows a `::`: one name, or a list of them.
fn first_names(rest: &str) -> Vec<String> {
    match rest.strip_prefix('{') {
        Some(list) => top_names(list),
        None => vec![word(rest).0.to_owned()],
    }
}

/// The first word, and the rest.
fn word(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// The first word of each entry of a list that begins here, up to its `}`.
fn top_names(list: &str) -> Vec<String> {
    let (mut depth, mut names, mut entry) = (0, Vec::new(), String::new());
    for c in list.chars() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => break,
            '}' => depth -= 1,
            ',' if depth == 0 => names.push(std::mem::take(&mut entry)),
            _ if depth == 0 => entry.push(c),
            _ => {}
        }
    }
    names.push(entry);
    let names = names.iter().map(|entry| word(entry.trim()).0.to_owned());
    names.filter(|name| !name.is_empty()).collect()
}

fn is_test_file(source: &Source) -> bool {
    is_test_path(&source.path)
}

fn is_test_path(path: &Path) -> bool {
    path.ends_with("tests.rs")
        || path.ends_with("scripted.rs")
        || path.components().any(|part| part.as_os_str() == "tests")
}

/// Whether the first may import the second.
fn may([place, part]: &[String; 2], [other, theirs]: &[String; 2]) -> bool {
    let stands_on = || {
        let beside = BESIDE.iter().find(|(name, _)| name == part);
        beside.is_some_and(|(_, others)| others.contains(&theirs.as_str()))
    };
    match (place.as_str(), other.as_str()) {
        // A crate of its own, which imports itself alone.
        ("election", _) | ("core" | "shell", "core") => true,
        ("core", _) => false,
        ("shell", "shell") => {
            part == theirs || INSTRUMENTS.contains(&theirs.as_str()) || stands_on()
        }
        (place, _) => place != "shell",
    }
}

#[test]
fn core_imports_core_and_a_part_of_the_shell_no_other() {
    let mut problems = Vec::new();
    for source in sources().iter().filter(|source| !is_test_file(source)) {
        for import in imports(&source.text) {
            if !may(&source.part, &import) {
                problems.push(format!(
                    "{} imports {}",
                    source.path.display(),
                    import.join("::")
                ));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn the_core_knows_no_runtime_no_client_no_clock_and_no_file_system() {
    let sources = sources();
    let core = sources
        .iter()
        .filter(|source| ["core", "election"].contains(&source.part[0].as_str()))
        .filter(|source| !is_test_file(source));
    let problems: Vec<_> = core
        .flat_map(|source| {
            let named = FORBIDDEN_IN_CORE
                .iter()
                .filter(|word| source.text.contains(**word));
            named.map(|word| format!("{} names {word}", source.path.display()))
        })
        .collect();
    assert!(problems.is_empty(), "{problems:#?}");
}

/// Which parts each part of `core` and `shell` imports.
fn arrows() -> BTreeMap<String, BTreeSet<String>> {
    let mut arrows: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for source in sources().iter().filter(|source| !is_test_file(source)) {
        if !["core", "shell"].contains(&source.part[0].as_str()) || source.part[1].is_empty() {
            continue;
        }
        let own = arrows.entry(source.part.join("::")).or_default();
        let imports = imports(&source.text);
        own.extend(
            imports
                .iter()
                .filter(|import| **import != source.part)
                .map(|import| import.join("::")),
        );
    }
    arrows
}

#[test]
fn no_part_imports_one_that_imports_it() {
    assert_no_circle(arrows());
}

/// A module and those within it are one thing; files that are beside each other are not.
#[test]
fn no_file_imports_one_beside_it_that_imports_it() {
    let sources = sources();
    let files = sources.iter().filter(|source| !is_test_file(source));
    let arrows = files.map(|Source { path, text, .. }| {
        let text = text.replace("super::super::", "");
        let names = text.split("super::").skip(1).flat_map(first_names);
        let beside = names.map(|name| path.with_file_name(name + ".rs").display().to_string());
        let own = path.display().to_string();
        let beside = beside.filter(|other| *other != own).collect();
        (own, beside)
    });
    assert_no_circle(arrows.collect());
}

fn assert_no_circle(mut left: BTreeMap<String, BTreeSet<String>>) {
    loop {
        let ground: Vec<String> = left
            .iter()
            .filter(|(_, imports)| imports.iter().all(|import| !left.contains_key(import)))
            .map(|(part, _)| part.clone())
            .collect();
        if ground.is_empty() {
            break;
        }
        left.retain(|part, _| !ground.contains(part));
    }
    assert!(left.is_empty(), "in a circle, or above one: {left:#?}");
}

/// What stands between these lines of ARCHITECTURE.md is made by this test.
const BEGIN: &str =
    "<!-- who imports whom: made by `KUBESUP_WRITE_DOCS=1 cargo test architecture` -->\n";
const END: &str = "<!-- until here -->\n";

#[test]
fn the_map_shows_who_imports_whom() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("ARCHITECTURE.md");
    let page = fs::read_to_string(&path).expect("ARCHITECTURE.md");
    let (before, rest) = page.split_once(BEGIN).expect("the beginning of the table");
    let (_, after) = rest.split_once(END).expect("the end of the table");
    let mut table = "| part | imports |\n|---|---|\n".to_owned();
    for (part, imports) in arrows() {
        let imports: Vec<_> = imports
            .iter()
            .map(|import| import.trim_start_matches("core::"))
            .collect();
        writeln!(table, "| `{part}` | {} |", imports.join(", ")).expect("text");
    }
    let made = format!("{before}{BEGIN}{table}{END}{after}");
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        fs::write(&path, &made).expect("ARCHITECTURE.md is written");
    }
    let written = fs::read_to_string(&path).expect("ARCHITECTURE.md");
    assert!(
        written == made,
        "run KUBESUP_WRITE_DOCS=1 cargo test architecture"
    );
}

#[test]
fn tasks_are_spawned_in_the_wiring_only() {
    let elsewhere = sources()
        .into_iter()
        .filter(|source| source.part[0] != "app" && !is_test_file(source));
    let spawning: Vec<_> = elsewhere
        .filter(|source| {
            [
                "tokio::spawn",
                "tasks.spawn",
                "JoinSet",
                "spawn_local",
                "spawn_blocking",
            ]
            .iter()
            .any(|word| source.text.contains(word))
        })
        .map(|source| source.path)
        .collect();
    assert!(spawning.is_empty(), "{spawning:#?}");
}

#[test]
fn every_module_says_what_it_owns() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let silent: Vec<_> = sources()
        .into_iter()
        .map(|source| source.path)
        .filter(|path| !is_silent_by_nature(path))
        .filter(|path| {
            !fs::read_to_string(root.join(path))
                .expect("a source file")
                .starts_with("//! Owns")
        })
        .collect();
    assert!(silent.is_empty(), "{silent:#?}");
}

fn is_silent_by_nature(path: &Path) -> bool {
    ["lib.rs", "main.rs"]
        .iter()
        .any(|name| path == Path::new(name))
        || is_test_path(path)
}
