//! Fuzzes the kubesup settings file.

use std::path::Path;

use kubesup_settings::resolve::effective;
use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};

/// Checks that a settings file either resolves or produces errors.
pub fn check_invariants(input: &[u8]) {
    let Ok(text) = str::from_utf8(input) else {
        return;
    };
    let (file, _) = load::file(Path::new("x.yaml"), Ok(text.to_owned()));
    let is_full = file
        .values
        .values()
        .all(|value| !value.text.trim().is_empty());
    let layers = Layers {
        below_pod: vec![load::defaults(), file],
        above_pod: vec![Layer::new(Origin::Flag).with(Key::Name, "db")],
    };
    match resolve(&layers, None) {
        // The reported effective settings must reproduce the same settings.
        Ok(settings) if is_full => {
            assert_eq!(resolve(&effective_as_file(&layers), None), Ok(settings));
        }
        Ok(settings) => assert!(!settings.name.is_empty()),
        Err(errors) => assert!(!errors.is_empty()),
    }
}

/// Returns layers with one file that contains the effective settings, as `kubesup check` reports them.
fn effective_as_file(layers: &Layers) -> Layers {
    let reported = effective(layers, None).into_iter();
    let file = Layer::new(Origin::File("x.yaml".into()));
    Layers {
        below_pod: vec![reported.fold(file, |file, (key, text, _)| file.with(key, text))],
        above_pod: Vec::new(),
    }
}
