//! Tests the protocol of a large group without a [`Member`](crate::Member).

mod fleet;
mod model;
mod planner;
mod shards;
