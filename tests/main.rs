//! Black-box tests that use the real binary, real processes and, where needed, a real API server.
//!
//! Each module covers one user-visible feature.
#![expect(unreachable_pub, reason = "a test binary has no public API")]
#![expect(
    clippy::panic,
    clippy::indexing_slicing,
    reason = "tests and their helpers should panic on unexpected values"
)]

mod admission;
mod api_outage;
mod at_length;
mod attack;
mod bad_config;
mod binds;
mod change_set;
mod check;
mod check_hook;
mod configuration;
mod credentials;
mod delivery;
mod demo;
mod diagnostics;
mod diff;
mod documentation;
mod drain;
mod edit_safety;
mod editors;
mod environment;
mod events;
mod example_nginx;
mod exit_codes;
mod faults;
mod fencing_token;
mod files_by_label;
mod flags;
mod fleet_report;
mod graceful_stop;
mod group;
mod habitat_package;
mod health;
mod history;
mod hooks;
mod http_auth;
mod image;
mod injection;
mod install;
mod isolation;
mod kustomize;
mod leader;
mod leader_command;
mod lease_denied;
mod limits;
mod link_setting;
mod linked_files;
mod live;
mod local_mode;
mod manifests;
mod memory;
mod mistakes;
mod monitoring;
mod offline_start;
mod openapi;
mod output;
mod page;
mod peers;
mod piped;
mod private_output;
mod process_tree;
mod rbac;
mod reaping;
mod reconfigure;
mod release;
mod reload;
mod render;
mod replicas;
mod restart;
mod role_label;
mod rollback;
mod rollout;
mod secrecy;
mod self_configuration;
mod service_files;
mod services_api;
mod settings;
mod signals;
mod stalled_volume;
mod stdin;
mod unread_output;
mod unstartable;
mod users;
mod watched_files;
mod work_report;
mod working_directory;
mod written_files;

use kubesup_e2e as support;
