//! Defines recipes, and embeds those of `config/recipes`.
//!
//! A recipe has the facts about one program that `kubesup init` would otherwise ask for. `init` turns it into ordinary
//! manifests, so the supervisor knows no program. The crate performs no I/O.

mod adoption;
mod built_in;
mod error;
mod files;
mod image;
#[cfg(test)]
mod page;
mod placeholders;
mod recipe;
mod reload;
mod validate;
pub mod workload;

pub use adoption::{Adoption, Requirement, Setting};
pub use built_in::{built_in, for_image, named};
pub use error::RecipeError;
pub use files::{Files, Place};
pub use placeholders::Placeholders;
pub use recipe::{Example, OlderVersions, Recipe};
pub use reload::{EXIT_STATUS, parse_confirmation};
