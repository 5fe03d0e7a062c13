//! Owns all decisions: values and `now` in, values out. Knows no runtime, no client, no clock and no file system, and never
//! imports anything but `core`.

pub(crate) mod account;
pub(crate) mod announce;
pub(crate) mod check;
pub(crate) mod excerpt;
pub(crate) mod history;
pub mod lifecycle;
pub(crate) mod names;
pub mod package;
pub(crate) mod paths;
pub mod printable;
pub mod rbac;
pub(crate) mod revision;
pub(crate) mod service;
pub(crate) mod settings;
pub(crate) mod signal;
pub(crate) mod snapshot;
pub mod template;
pub(crate) mod world;
pub(crate) mod yaml;
