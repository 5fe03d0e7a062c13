//! Owns the connection to the API server: who we are, how we reach it, and the watches that feed the world. Never
//! decides what an observation means, and never ends the program: an outage is reported and waited out.
//!
//! ```text
//! identity ─▶ client (Access → Connection) ─▶ watch::run ─▶ Observation, Freshness
//!                     └ transport: one HTTP/2 connection, a time limit and a stamp on every answer
//! ```
//!
//! Nothing else in kubesup talks to the API server. Every function here that does so states its RBAC rule in a doc
//! section `# RBAC`, one rule a line: `rbac: "<group>" <resource> <verb>,<verb>`.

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
