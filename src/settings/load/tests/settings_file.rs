//! Generates `config/kubesup.yaml` and the list in `docs/reference/settings.md` from the settings table, and checks
//! that both files are up to date.
#![expect(
    clippy::disallowed_methods,
    reason = "these tests read and write generated files"
)]

use super::*;
use crate::keys::KeyDefault;
use crate::{Layers, resolve};

const HEADER: &str = "\
# kubesup settings and their default values. Settings without a default are commented out and show an example.
# The file is a flat mapping. Durations require a unit: 500ms, 30s, 5m or 1h.
#
# Unless noted otherwise, you can also set each key with a flag (--group blue), an environment variable
# (KUBESUP_GROUP=blue) or a Pod annotation (kubesup.dev/group: blue), and kubesup reads the value only at startup.
# In order of increasing precedence: defaults, the --config file, the Pod, environment variables, flags.
#
# Generated from the settings table by `KUBESUP_WRITE_DOCS=1 cargo test settings_file`.
";

/// The markers around the generated part of the page.
const MARKERS: (&str, &str) = (
    "<!-- Generated from the settings table by `KUBESUP_WRITE_DOCS=1 cargo test settings_file`. -->\n",
    "<!-- end of settings -->\n",
);

/// Wraps `text` at 120 columns, and starts each line with `prefix`.
fn wrap(prefix: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 120 => line.extend([" ", word]),
            _ => lines.push(format!("{prefix}{word}")),
        }
    }
    lines.join("\n")
}

/// Asserts that the file at `path` contains `generated`. With `KUBESUP_WRITE_DOCS`, writes the file first.
fn assert_generated(path: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(path);
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        std::fs::write(&path, generated).expect("the file is writable");
    }
    assert!(
        std::fs::read_to_string(&path).unwrap_or_default() == generated,
        "{} is out of date; run KUBESUP_WRITE_DOCS=1 cargo test settings_file",
        path.display()
    );
}

fn page_entry(key: Key) -> String {
    // The help text ends with the default if kubesup computes it.
    let computed = key
        .help()
        .strip_suffix(']')
        .and_then(|help| help.rsplit_once(" [default: "));
    let summary = computed.map_or(key.help(), |(summary, _)| summary);
    let value = match (key.default_or_example(), computed) {
        (KeyDefault::Is(default), _) => format!("Default: `{default}`."),
        (KeyDefault::Unset(example), Some((_, default))) => {
            format!("Default: {default}. Example: `{example}`.")
        }
        (KeyDefault::Unset(example), None) => format!("Example: `{example}`."),
    };
    let scope = match key.scope() {
        KeyScope::Local => "*No annotation.*",
        KeyScope::Pod => "",
        KeyScope::Live => "*Live.*",
    };
    format!(
        "\n### `{}`\n\n{}\n\n{}\n",
        key.name(),
        wrap("", &format!("`{}`. {value} {scope}", key.value_name())),
        wrap("", &format!("{summary}. {}", key.more_help()))
    )
}

#[test]
fn settings_page_matches_table() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/settings.md"
    );
    let page = std::fs::read_to_string(path).expect("the page");
    let (head, rest) = page.split_once(MARKERS.0).expect("start marker");
    let (_, tail) = rest.split_once(MARKERS.1).expect("end marker");
    let common: String = Key::COMMON.iter().copied().map(page_entry).collect();
    let others = Key::ALL.iter().filter(|key| !Key::COMMON.contains(key));
    let others: String = others.copied().map(page_entry).collect();
    assert_generated(
        "docs/reference/settings.md",
        &format!(
            "{head}{}\n## Common settings\n{common}\n## Other settings\n{others}\n{}{tail}",
            MARKERS.0, MARKERS.1
        ),
    );
}

fn entry(key: Key) -> String {
    let reach = match key.scope() {
        KeyScope::Local => "Not available as an annotation.",
        KeyScope::Pod => "",
        KeyScope::Live => {
            "Not available as a flag or environment variable. Changes to the annotation apply while kubesup runs."
        }
    };
    let comment = wrap(
        "# ",
        &format!("{}. {} {reach}", key.help(), key.more_help()),
    );
    let (mark, text) = match key.default_or_example() {
        KeyDefault::Is(text) => ("", text),
        KeyDefault::Unset(example) => ("# ", example),
    };
    let quote = if text.starts_with('[') { "\"" } else { "" };
    format!("\n{comment}\n{mark}{}: {quote}{text}{quote}\n", key.name())
}

#[test]
fn settings_file_matches_table_and_defaults() {
    let entries: String = Key::ALL.iter().copied().map(entry).collect();
    let generated = format!("{HEADER}{entries}");
    assert_generated("config/kubesup.yaml", &generated);
    let (layer, problems) = file(Path::new("kubesup.yaml"), Ok(generated));
    assert_eq!(problems, []);
    let settings = |layer| resolve(&single_layer(layer), None).expect("settings");
    assert_eq!(settings(layer), settings(defaults()));
}

#[test]
fn example_values_are_valid() {
    let examples = Key::ALL.iter().fold(defaults(), |layer, key| {
        let (KeyDefault::Is(text) | KeyDefault::Unset(text)) = key.default_or_example();
        layer.with(*key, text)
    });
    assert_eq!(resolve(&single_layer(examples), None).err(), None);
}

fn single_layer(layer: Layer) -> Layers {
    Layers {
        below_pod: vec![layer],
        above_pod: Vec::new(),
    }
}
