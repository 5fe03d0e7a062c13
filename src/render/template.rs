//! Parses and renders the templates of a package, and reports all errors. This module performs no I/O.

mod blocks;
pub mod budget;
pub mod context;
pub(crate) mod engine;
pub mod error;
mod helpers;
mod meter;
pub mod mock;
mod size_limit;
pub mod undefined;

mod cache;
mod dependencies;
mod nesting;
mod partials;
mod scan;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
mod unknown_helpers;

use std::collections::BTreeMap;

use budget::Budget;
pub use cache::{CachedRender, RenderCache};
pub use dependencies::{Bound, NamedFields, Reach};
pub use engine::Strictness;
use engine::{Next, Pass, Registry};
pub use error::TemplateError;
use handlebars::Context;
use helpers::Scope;
use serde_json::Value;
use undefined::{UndefinedRef, UndefinedRefs};
pub use unknown_helpers::unknown;

use crate::package::problems::MAX_PROBLEMS;
use crate::package::redaction::SecretPaths;
use crate::package::{Hook, Package, Source};

/// The parsed templates of a package.
///
/// As in Habitat, each hook has its own registry. All of `config/` shares one registry, so config files can include
/// each other as partials.
#[derive(Debug)]
pub struct Templates {
    registries: Vec<Registry>,
    reach: Reach,
    /// Uses of the deprecated path syntax.
    old_paths: Vec<TemplateError>,
    complexity: usize,
}

/// The output of a render.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rendered {
    /// The content of each file, by path relative to the service directory (`hooks/run`, `config/sub/app.conf`).
    pub files: BTreeMap<String, String>,
    /// The undefined values that templates tried to print.
    pub absent: Vec<UndefinedRef>,
}

/// Parses all templates, or returns all errors.
pub fn compile(package: &Package, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    let hooks = package
        .hooks
        .iter()
        .map(|(hook, source)| ("hooks", vec![(hook.name(), source)]));
    let config = named(&package.config);
    parse(hooks.chain([("config", config)]).collect(), strictness)
}

/// Parses the templates of the `install` hook, if any.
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

/// Returns whether a template is valid and names `kube.replicas`.
pub fn names_replicas(text: &str) -> bool {
    let source = Source {
        origin: String::new(),
        text: text.to_owned(),
    };
    let templates = parse_unmetered(vec![("config", vec![("", &source)])], Strictness::Lenient);
    templates.is_ok_and(|templates| templates.reach.named.replicas)
}

/// The templates of one registry, with their directory relative to the service directory.
type Group<'a> = (&'static str, Vec<(&'a str, &'a Source)>);

fn named(files: &BTreeMap<String, Source>) -> Vec<(&str, &Source)> {
    files
        .iter()
        .map(|(path, source)| (path.as_str(), source))
        .collect()
}

fn parse(groups: Vec<Group<'_>>, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    let mut templates = parse_unmetered(groups, strictness)?;
    let mut registries = templates.registries.iter_mut();
    let metered = registries.try_for_each(Registry::meter);
    metered.map_err(|error| vec![error])?;
    Ok(templates)
}

/// Parses the templates without adding metering.
fn parse_unmetered(
    groups: Vec<Group<'_>>,
    strictness: Strictness,
) -> Result<Templates, Vec<TemplateError>> {
    let files = || groups.iter().flat_map(|(_, files)| files).copied();
    let sources = || files().map(|(_, source)| source);
    // Check nesting before size, because the nesting error is more specific.
    let rejected: Vec<TemplateError> = sources().filter_map(engine::check_limits).collect();
    if !rejected.is_empty() {
        return Err(rejected);
    }
    let complexity = size_limit::check(files()).map_err(|source| {
        vec![TemplateError::TooLarge {
            origin: source.origin.clone(),
        }]
    })?;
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
    let old_paths: Vec<_> = sources()
        .flat_map(error::old_paths)
        .take(MAX_PROBLEMS)
        .collect();
    if errors.is_empty() {
        Ok(Templates {
            reach: Reach::of(registries.iter().flat_map(Registry::templates)),
            registries,
            old_paths,
            complexity,
        })
    } else {
        Err(error::with_causes(&old_paths, errors))
    }
}

impl Templates {
    /// Renders all templates within the budget, which several renders can share. Returns an error for each file that
    /// fails.
    ///
    /// Takes the context by value because cloning is expensive. Messages never include the `cfg` values in
    /// `secret_paths`.
    pub fn render(
        &self,
        context: Value,
        secret_paths: &SecretPaths,
        budget: &Budget,
    ) -> Result<Rendered, Vec<TemplateError>> {
        self.render_changed(
            context,
            secret_paths,
            budget,
            &mut RenderCache::default().begin(),
        )
    }

    /// Like [`Templates::render`], but renders only the templates whose inputs changed.
    pub fn render_changed(
        &self,
        context: Value,
        secret_paths: &SecretPaths,
        budget: &Budget,
        reuse: &mut CachedRender<'_>,
    ) -> Result<Rendered, Vec<TemplateError>> {
        let notes = UndefinedRefs::default();
        let scope = Scope {
            budget,
            secret_paths,
            undefined_refs: &notes,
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
            Err(error::with_causes(&self.old_paths, pass.errors))
        }
    }

    /// Returns whether the set has no templates and therefore needs no context.
    pub fn is_empty(&self) -> bool {
        self.registries.is_empty()
    }

    /// Returns how much of the complexity limit the templates use, in percent.
    pub(crate) fn percent_of_limit(&self) -> usize {
        self.complexity * 100 / size_limit::MAX_COMPLEXITY
    }

    /// Returns the context trees that the templates can access.
    pub fn reach(&self) -> Reach {
        self.reach
    }

    /// Returns a warning for each use of the deprecated path syntax.
    pub fn warnings(&self) -> Vec<String> {
        self.old_paths.iter().map(ToString::to_string).collect()
    }

    /// Returns the uses of the deprecated path syntax with their locations.
    pub fn old_paths(&self) -> &[TemplateError] {
        &self.old_paths
    }
}

#[cfg(test)]
pub(crate) mod tests;
