//! Owns the templates of a package: parses them all, renders them all, and names every problem. Pure; never reads or writes
//! a file, and never merges configuration.

pub mod absent;
mod blocks;
pub mod budget;
mod bulk;
pub mod context;
pub(crate) mod engine;
pub mod error;
mod helpers;
mod meter;
pub mod mock;

mod nesting;
mod partials;
mod reads;
mod reuse;
mod scan;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
mod unknown;

use std::collections::BTreeMap;

use handlebars::Context;
use serde_json::Value;

use crate::package::problems::MOST;
use crate::package::taint::Taint;
use crate::package::{Hook, Package, Source};
use absent::{Absent, Notes};
use budget::Budget;
pub use engine::Strictness;
use engine::{Next, Pass, Registry};
pub use error::TemplateError;
use helpers::Scope;
pub use reads::{Bound, Reach};
pub use reuse::{Former, Reuse};
pub use unknown::unknown;

/// All templates of a package, parsed: one registry for each hook, and one for all of `config/`, as in Habitat, so that a
/// config file can include another as a partial.
#[derive(Debug)]
pub struct Templates {
    registries: Vec<Registry>,
    reach: Reach,
    /// Uses of the old path syntax.
    old_paths: Vec<TemplateError>,
}

/// What a render gave.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rendered {
    /// Path below the service directory (`hooks/run`, `config/sub/app.conf`) to text.
    pub files: BTreeMap<String, String>,
    /// What was to be printed and is nowhere.
    pub absent: Vec<Absent>,
}

/// Parses all templates. The error lists every problem.
pub fn compile(package: &Package, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    let hooks = package
        .hooks
        .iter()
        .map(|(hook, source)| ("hooks", vec![(hook.name(), source)]));
    let config = named(&package.config);
    parse(hooks.chain([("config", config)]).collect(), strictness)
}

/// Parses the templates of the `install` hook; there may be none.
pub fn compile_install(
    package: &Package,
    strictness: Strictness,
) -> Result<Templates, Vec<TemplateError>> {
    let hook = package
        .install
        .iter()
        .map(|source| (Hook::Install.name(), source));
    let groups = vec![
        ("hooks", hook.collect()),
        ("config_install", named(&package.config_install)),
    ];
    parse(groups, strictness)
}

/// Templates of one registry, with their directory below the service's.
type Group<'a> = (&'static str, Vec<(&'a str, &'a Source)>);

fn named(files: &BTreeMap<String, Source>) -> Vec<(&str, &Source)> {
    files
        .iter()
        .map(|(path, source)| (path.as_str(), source))
        .collect()
}

fn parse(groups: Vec<Group<'_>>, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    let mut templates = parse_plain(groups, strictness)?;
    let mut registries = templates.registries.iter_mut();
    let metered = registries.try_for_each(Registry::meter);
    metered.map_err(|error| vec![error])?;
    Ok(templates)
}

/// Without the places where work is charged.
fn parse_plain(
    groups: Vec<Group<'_>>,
    strictness: Strictness,
) -> Result<Templates, Vec<TemplateError>> {
    let sources = || {
        groups
            .iter()
            .flat_map(|(_, files)| files)
            .map(|(_, source)| *source)
    };
    // Before there is too much of it: who nests too deep is to hear that.
    let refused: Vec<TemplateError> = sources().filter_map(engine::refuse).collect();
    if !refused.is_empty() {
        return Err(refused);
    }
    if let Some(source) = bulk::check(sources()) {
        return Err(vec![TemplateError::TooMuch {
            origin: source.origin.clone(),
        }]);
    }
    let mut errors = Vec::new();
    let mut registries = Vec::new();
    for (directory, files) in groups.iter().filter(|(_, files)| !files.is_empty()) {
        let mut registry = Registry::new(directory, strictness);
        for (name, source) in files {
            errors.extend(registry.add(name, source).err());
        }
        registries.push(registry);
    }
    errors.extend(
        registries
            .iter()
            .filter_map(|registry| registry.check_partials().err()),
    );
    let old_paths: Vec<_> = sources().flat_map(error::old_paths).take(MOST).collect();
    if errors.is_empty() {
        Ok(Templates {
            reach: Reach::of(registries.iter().flat_map(Registry::templates)),
            registries,
            old_paths,
        })
    } else {
        Err(error::with_reasons(&old_paths, errors))
    }
}

impl Templates {
    /// Renders everything, as far as the budget goes; several renderings may share one. The context is moved, since cloning it is
    /// what costs; `taint` says what of its `cfg` no message may show. The error lists every file that does not render.
    pub fn render(
        &self,
        context: Value,
        taint: &Taint,
        budget: &Budget,
    ) -> Result<Rendered, Vec<TemplateError>> {
        self.render_changed(context, taint, budget, &mut Former::default().reuse())
    }

    /// The same outcome, with the work for those templates alone that read something that has changed.
    pub fn render_changed(
        &self,
        context: Value,
        taint: &Taint,
        budget: &Budget,
        reuse: &mut Reuse<'_>,
    ) -> Result<Rendered, Vec<TemplateError>> {
        let notes = Notes::default();
        let scope = Scope {
            budget,
            taint,
            notes: &notes,
        };
        let mut owned = Context::null();
        *owned.data_mut() = context;
        let mut pass = Pass {
            context: &owned,
            scope,
            fingerprints: reuse.fingerprints(owned.data()),
            reuse,
            rendered: Rendered::default(),
            errors: Vec::new(),
        };
        for registry in &self.registries {
            if registry.render(&mut pass) == Next::Stop {
                break;
            }
        }
        if pass.errors.is_empty() {
            Ok(pass.rendered)
        } else {
            Err(error::with_reasons(&self.old_paths, pass.errors))
        }
    }

    /// Whether there is no template: then no context is needed.
    pub fn is_empty(&self) -> bool {
        self.registries.is_empty()
    }

    /// Which trees of the context some template can reach.
    pub fn reach(&self) -> Reach {
        self.reach
    }

    /// What works less than it seems, one line each.
    pub fn warnings(&self) -> Vec<String> {
        self.old_paths.iter().map(ToString::to_string).collect()
    }

    /// The same, with where it is.
    pub fn old_paths(&self) -> &[TemplateError] {
        &self.old_paths
    }
}

#[cfg(test)]
pub(crate) mod tests;
