//! Black-box tests that use the real binary, real processes and, where needed, a real API server.
//!
//! Each directory covers one subject, and each file in it covers one feature. README.md lists the directories.
#![expect(unreachable_pub, reason = "a test binary has no public API")]

mod cli;
mod cluster;
mod config;
mod docs;
mod http;
mod leader;
mod packaging;
mod process;
mod rollout;
mod security;

use kubesup_e2e as support;
