//! Connects to the API server and runs the watches that feed the cluster state.
//!
//! kubesup reports an API server outage and retries. An outage never stops the program.
//!
//! ```text
//! identity ─▶ client (Access → Connection) ─▶ watch::run ─▶ WatchUpdate, Freshness
//!                     └ transport: one HTTP/2 connection, timeouts, last contact time
//! ```
//!
//! All API server calls are in this module. Each function that makes a call lists its RBAC rules in a `# RBAC` doc
//! section, one rule per line: `rbac: "<group>" <resource> <verb>,<verb>`.

pub mod access;
mod alarm;
pub mod announce;
mod answer;
mod backoff;
pub mod client;
mod continuity;
pub mod drain;
mod explain;
pub mod freshness;
mod gate;
mod guarded;
pub mod identity;
pub mod lease;
pub mod lease_task;
mod other_groups;
mod outage;
pub mod outside;
mod resolver;
mod said;
#[cfg(test)]
mod scripted;
mod small_file;
mod streaming;
pub mod timeouts;
mod token;
pub mod transfer;
mod transport;
pub mod watch;
mod watch_spec;
