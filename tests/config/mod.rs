//! Tests how one Pod renders, validates, delivers and rolls back its configuration.

mod bad_config;
mod check_hook;
mod check_setting;
mod confirmation;
pub mod delivery;
mod drift;
pub mod edit_safety;
mod editors;
mod environment;
mod habitat_package;
mod layers;
mod link_setting;
mod linked_files;
mod live_directory;
pub mod memory;
mod reconfigure;
mod reload;
mod render;
mod rollback;
mod service_files;
pub mod slow_rendering;
mod startup_settings;
mod template_mistakes;
mod watched_files;
mod written_files;
