//! Tests watches, discovery and Events with a real API server, also while that server fails.
//!
//! Tests start in name order. The slowest tests are here, because they would otherwise delay the end of the run.

mod api_outage;
mod binds;
pub mod chaos;
mod credentials;
mod etcd_restore;
mod events;
mod faults;
mod idle_group;
mod initial_sync;
mod offline_start;
mod peers;
mod replicas;
mod self_configuration;
