//! Tests that are slow or run serially.
//!
//! Tests start in name order. This module must sort early, or these tests delay the end of the test run.

mod chaos;
mod example_redis;
mod first_view;
mod idle_group;
mod restored;
pub mod slow_rendering;
mod strange_server;
