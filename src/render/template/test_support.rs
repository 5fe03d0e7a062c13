//! Compiles templates for tests in this crate and its dependents.

use super::{Strictness, TemplateError, Templates, groups, parse};
use crate::package::Package;

/// Compiles the templates without checkpoints, so that a test can verify that the checkpoints do not change the output.
pub fn plain(package: &Package, strictness: Strictness) -> Result<Templates, Vec<TemplateError>> {
    parse(
        groups(package),
        strictness,
        &super::Limits::default().cancel,
    )
}
