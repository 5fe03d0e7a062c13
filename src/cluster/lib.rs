//! Connects to the API server and runs the watches that feed the cluster state.
//!
//! kubesup reports an API server outage and retries. An outage never stops the program.
//!
//! ```text
//! identity ─▶ client (Access → Connection) ─▶ watch::run ─▶ WatchUpdate, Freshness
//!                     └ transport: one HTTP/2 connection, timeouts, last contact time
//! ```
//!
//! All API server calls are in this crate. `# RBAC` doc sections list the rules that the supervisor needs, one rule
//! per line: `rbac: "<group>" <resource> <verb>,<verb>`.

pub mod access;
pub mod announce;
mod backoff;
pub mod client;
mod connect_gate;
mod decode;
pub mod drain;
mod etcd_restore;
pub mod freshness;
pub mod identity;
pub mod lease;
pub mod lease_task;
#[cfg(test)]
mod mock_server;
mod other_groups;
mod outage;
mod ping_timer;
pub mod port_forward;
mod resolver;
mod response;
pub mod rollout;
pub mod rollout_task;
mod sanitize;
mod small_file;
mod streaming;
pub mod timeouts;
mod token;
pub mod transfer;
mod transport;
pub mod watch;
mod watch_error;
mod watch_spec;
