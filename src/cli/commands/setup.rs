//! Provides the parts that `kubesup init` and `kubesup adopt` share.

pub mod directory;
pub mod flags;
pub mod image;
pub mod paths;
pub mod reload;
pub mod templates;
pub mod user;
