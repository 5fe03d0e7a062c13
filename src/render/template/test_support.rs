//! Compiles templates for tests in this crate and its dependents.

use super::{Strictness, TemplateError, Templates, named, parse_unmetered};
use crate::package::Package;

/// Compiles the templates without work metering, so that a test can compare the output with a metered render.
pub fn plain(package: &Package, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    let hooks = package.hooks.iter();
    let groups = hooks.map(|(hook, source)| ("hooks", vec![(hook.name(), source)]));
    parse_unmetered(
        groups.chain([("config", named(&package.config))]).collect(),
        strictness,
    )
}
