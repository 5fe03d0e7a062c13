//! What takes longest, or takes turns: tests begin in the order of their names, and these have to be under way before most others, or
//! all would wait for them in the end.

mod chaos;
mod example_redis;
mod first_view;
mod idle_group;
mod restored;
pub mod slow_rendering;
mod strange_server;
