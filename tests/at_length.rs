//! Tests that are slow or run serially.
//!
//! Tests start in name order. This module must sort early, or these tests delay the end of the test run.

pub mod chaos;
mod etcd_restore;
mod example_redis;
mod idle_group;
mod initial_sync;
mod misbehaving_server;
pub mod slow_rendering;
