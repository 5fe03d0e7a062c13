//! Connects to the API server and runs the watches that feed the cluster state.
//!
//! kubesup reports an API server outage and retries. An outage never stops the program.
//!
//! ```text
//! identity ─▶ client (Access → Connection) ─▶ watch::run ─▶ WatchUpdate, Freshness
//!                     └ transport: one HTTP/2 connection, timeouts, detection of a dead peer
//! ```
//!
//! All API server calls are in this crate. `# RBAC` doc sections list the rules that the supervisor needs, one rule
//! per line: `rbac: "<group>" <resource> <verb>,<verb>`.

pub mod access;
pub mod announce;
mod backoff;
pub mod client;
mod decode;
pub mod drain;
pub mod freshness;
pub mod identity;
pub mod inventory;
pub mod lease;
pub mod lease_task;
pub mod lookup;
#[cfg(test)]
mod mock_server;
mod other_groups;
mod outage;
pub mod paging;
pub mod port_forward;
mod proxy;
mod resolver;
mod retry_after;
pub mod rollout;
pub mod rollout_task;
mod sanitize;
mod small_file;
mod status;
pub mod timeouts;
pub mod token;
pub mod transfer;
mod transport;
pub mod watch;
mod watch_error;
mod watch_spec;
pub mod workload;
