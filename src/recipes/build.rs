//! Lists the files of `config/recipes` for `built_in.rs`, so that a new recipe needs no code.
#![expect(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    reason = "Cargo talks to a build script through stdout and the environment"
)]

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

/// The directory of the recipes, relative to this crate.
const DIRECTORY: &str = "../../config/recipes";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={DIRECTORY}");
    let mut names = Vec::new();
    for entry in fs::read_dir(DIRECTORY)? {
        let file = entry?.file_name();
        let name = file.to_str().and_then(|file| file.strip_suffix(".yaml"));
        // An editor's lock file starts with a dot.
        names.extend(name.filter(|it| !it.starts_with('.')).map(str::to_owned));
    }
    names.sort();
    let mut entries = String::new();
    for name in names {
        let path = format!("/{DIRECTORY}/{name}.yaml");
        writeln!(
            entries,
            r#"({name:?}, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), {path:?}))),"#
        )?;
    }
    let list = Path::new(&env::var("OUT_DIR")?).join("recipes.rs");
    Ok(fs::write(list, format!("&[{entries}]"))?)
}
