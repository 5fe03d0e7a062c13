//! Generates `config/kubesup.yaml` from the settings table, and checks that the file is up to date.

use super::*;
use crate::settings::keys::KeyDefault;
use crate::settings::{Layers, resolve};

const HEADER: &str = "\
# kubesup settings and their default values. Settings without a default are commented out and show an example.
# The file is a flat mapping. Durations require a unit: 500ms, 30s, 5m or 1h.
#
# Unless noted otherwise, you can also set each key with a flag (--group blue), an environment variable
# (KUBESUP_GROUP=blue) or a Pod annotation (kubesup.dev/group: blue), and kubesup reads the value only at startup.
# In order of increasing precedence: defaults, the --config file, the Pod, environment variables, flags.
#
# Generated from the settings table by `KUBESUP_WRITE_DOCS=1 cargo test --lib settings_file`.
";

fn comment(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 130 => line.extend([" ", word]),
            _ => lines.push(format!("# {word}")),
        }
    }
    lines.join("\n")
}

fn entry(key: Key) -> String {
    let reach = match key.scope() {
        KeyScope::Local => "Not available as an annotation.",
        KeyScope::Pod => "",
        KeyScope::Live => {
            "Not available as a flag or environment variable. Changes to the annotation apply while kubesup runs."
        }
    };
    let comment = comment(&format!("{}. {} {reach}", key.help(), key.more_help()));
    let (mark, text) = match key.preset() {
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
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/kubesup.yaml");
    if std::env::var_os("KUBESUP_WRITE_DOCS").is_some() {
        std::fs::write(&path, &generated).expect("the file is written");
    }
    let text = std::fs::read_to_string(&path).expect("the file");
    assert!(
        text == generated,
        "run KUBESUP_WRITE_DOCS=1 cargo test --lib settings_file"
    );
    let (layer, problems) = file(&path, Ok(text));
    assert_eq!(problems, []);
    let settings = |layer| resolve(&single_layer(layer), None).expect("settings");
    assert_eq!(settings(layer), settings(defaults()));
}

#[test]
fn example_values_are_valid() {
    let examples = Key::ALL.iter().fold(defaults(), |layer, key| {
        let (KeyDefault::Is(text) | KeyDefault::Unset(text)) = key.preset();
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
