//! Tests the commands and flags of the command line.

mod adopt;
mod chart;
mod check;
mod copy;
mod flags;
mod group;
mod init;
mod live;
mod local_mode;
mod mistakes;
mod piped;
mod proxy;
mod rbac;
mod settings;
