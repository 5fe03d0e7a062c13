//! Generates `docs/reference/limits.md` from the doc comments of constants, and checks that the page is up to date.
//!
//! Every numeric constant must explain its value in a `Rationale:` line, or contain a `Not a limit` line. A limit that
//! users can reach also has an `At the limit:` line, and only those limits appear on the page.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use kubesup_e2e::repository;

/// The types of constants that can be limits.
const TYPES: [&str; 9] = [
    "Duration", "f64", "i64", "u128", "u16", "u32", "u64", "u8", "usize",
];

/// The sections of the page, each with the path prefixes of its source files. A limit belongs to the section with the
/// longest matching prefix.
const SECTIONS: [(&str, &[&str]); 8] = [
    (
        "Configuration, templates and packages",
        &[
            "render/",
            "supervisor/package",
            "supervisor/worker",
            "service/rendering",
        ],
    ),
    (
        "Processes and output",
        &["lifecycle/", "os/", "supervisor/", "service/"],
    ),
    (
        "Files",
        &[
            "os/files",
            "supervisor/cache",
            "supervisor/disk",
            "supervisor/watched_files",
        ],
    ),
    ("HTTP API", &["http/"]),
    ("Kubernetes API", &["cluster/", "state/"]),
    (
        "Leader election",
        &["election/", "service/leadership", "settings/lease"],
    ),
    (
        "History, Events and termination messages",
        &["service/history", "service/announce", "service/termination"],
    ),
    ("Commands, manifests and settings", &[""]),
];

const PAGE: &str = "docs/reference/limits.md";
const HEADER: &str = "\
# Limits

This page lists the fixed limits that you can reach. For values that you can change, see [Settings](settings.md).

<!-- Generated from the source by `KUBESUP_WRITE_DOCS=1 cargo test limits`. -->
";

/// A limit that users can reach.
#[derive(Debug, PartialEq)]
struct Limit {
    description: String,
    value: String,
    effect: String,
}

/// The constants of one or more source files.
#[derive(Default)]
struct Constants {
    /// Each limit with the title of its section.
    limits: Vec<(&'static str, Limit)>,
    /// The constants that do not explain their value.
    unexplained: Vec<String>,
}

impl Constants {
    fn of_repository() -> Constants {
        let (mut constants, mut files) = (Constants::default(), Vec::new());
        let src = repository().join("src");
        production_files(&src, &mut files);
        for path in files {
            let file = path.strip_prefix(&src).expect("a path in src");
            let text = fs::read_to_string(&path).expect("a source file");
            constants.scan(&file.to_string_lossy(), &text);
        }
        constants
    }

    fn scan(&mut self, file: &str, text: &str) {
        let production = text.split("#[cfg(test)]\nmod tests {").next();
        let mut lines = production.unwrap_or_default().lines().map(str::trim);
        let mut docs = Vec::new();
        while let Some(line) = lines.next() {
            if let Some(doc) = line.strip_prefix("///") {
                docs.push(doc.trim());
                continue;
            }
            if line.starts_with("#[") {
                continue;
            }
            if let Some((visibility, rest)) = line.split_once("const ")
                && (visibility.is_empty() || visibility.starts_with("pub"))
                && !rest.starts_with("fn ")
            {
                let mut declaration = rest.to_owned();
                while !declaration.ends_with(';')
                    && let Some(more) = lines.next()
                {
                    declaration.extend([" ", more]);
                }
                self.add(file, &declaration, &docs);
            }
            docs.clear();
        }
    }

    /// Adds the constant with the declaration `NAME: TYPE = VALUE;`.
    fn add(&mut self, file: &str, declaration: &str, docs: &[&str]) {
        let (name, rest) = declaration.split_once(':').unwrap_or_default();
        let (kind, value) = rest.split_once('=').unwrap_or_default();
        let has = |label: &str| docs.iter().any(|line| line.starts_with(label));
        if !TYPES.contains(&kind.trim()) || has("Not a limit") {
            return;
        }
        if !has("Rationale:") {
            self.unexplained.push(format!("{file}: {name}"));
        } else if has("At the limit:") {
            let limit = Limit {
                description: paragraph(docs, ""),
                value: format_value(value.trim_matches([' ', ';'])),
                effect: paragraph(docs, "At the limit:"),
            };
            self.limits.push((section(file), limit));
        }
    }

    fn page(&self) -> String {
        let mut page = HEADER.to_owned();
        for (title, _) in SECTIONS {
            let _ = write!(
                page,
                "\n## {title}\n\n| Limit | Value | At the limit |\n|---|---|---|\n"
            );
            for (_, limit) in self.limits.iter().filter(|(section, _)| *section == title) {
                let (description, effect) = (cell(&limit.description), cell(&limit.effect));
                let _ = writeln!(page, "| {description} | {} | {effect} |", limit.value);
            }
        }
        page
    }
}

fn production_files(directory: &Path, found: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(directory).expect("a source directory");
    let mut paths: Vec<_> = entries
        .map(|entry| entry.expect("an entry").path())
        .collect();
    paths.sort();
    for path in paths {
        if path
            .file_stem()
            .is_some_and(|stem| stem == "tests" || stem == "test_support")
        {
            continue;
        }
        if path.is_dir() {
            production_files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

fn section(file: &str) -> &'static str {
    let prefixes = SECTIONS
        .iter()
        .flat_map(|(title, prefixes)| prefixes.iter().map(move |prefix| (*title, *prefix)));
    let matching = prefixes.filter(|(_, prefix)| file.starts_with(prefix));
    matching
        .max_by_key(|(_, prefix)| prefix.len())
        .expect("the empty prefix")
        .0
}

/// Returns the text from the first line that starts with `label` to the end of its paragraph, without the label.
fn paragraph(docs: &[&str], label: &str) -> String {
    let lines = docs
        .iter()
        .copied()
        .skip_while(|line| !line.starts_with(label));
    let lines: Vec<_> = lines
        .take_while(|line| !line.is_empty() && !line.starts_with("Rationale:"))
        .collect();
    lines.join(" ")[label.len()..].trim().to_owned()
}

/// Formats a Rust expression for readers: `4 * 1024` becomes `4 KiB`.
fn format_value(value: &str) -> String {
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

/// Formats a doc comment as a table cell. Rustdoc links do not resolve on the page, so they become plain code.
fn cell(text: &str) -> String {
    let mut text = text
        .replace('|', "\\|")
        .replace("[`", "`")
        .replace("`]", "`");
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text.replacen("Kubesup", "kubesup", 1)
}

#[test]
fn every_numeric_constant_has_rationale() {
    let unexplained = Constants::of_repository().unexplained;
    assert!(
        unexplained.is_empty(),
        "add a `Rationale:` or `Not a limit` line to the doc comments of these constants:\n{}",
        unexplained.join("\n")
    );
}

#[test]
fn limits_page_matches_source() {
    let constants = Constants::of_repository();
    assert!(
        constants.limits.len() > 50,
        "found only {} limits",
        constants.limits.len()
    );
    let (path, page) = (repository().join(PAGE), constants.page());
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        fs::write(&path, &page).expect("the page is writable");
    }
    assert!(
        fs::read_to_string(&path).unwrap_or_default() == page,
        "{PAGE} is out of date; run KUBESUP_WRITE_DOCS=1 cargo test limits"
    );
}

#[test]
fn scan_finds_limits_and_unexplained_constants() {
    let text = "/// Things.\n///\n/// Rationale: many.\n/// At the limit: less.\nconst A: usize = 4 * 1024;\n\
        /// Other things.\npub(super) const B: Duration = Duration::from_secs(1);\n\
        /// The mode.\n/// Not a limit: it is a mode.\nconst C: u32 = 1;\nconst D: &str = \"\";\n\
        /// A buffer.\n///\n/// Rationale: one page.\nconst E: usize = 4096;\n";
    let mut constants = Constants::default();
    constants.scan("http/a.rs", text);
    let limit = Limit {
        description: "Things.".into(),
        value: "4 KiB".into(),
        effect: "less.".into(),
    };
    assert_eq!(constants.limits, [("HTTP API", limit)]);
    assert_eq!(constants.unexplained, ["http/a.rs: B"]);
}
