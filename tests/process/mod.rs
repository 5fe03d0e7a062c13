//! Tests how kubesup starts, signals, checks and stops the program and its hooks.

mod drain;
mod exit_codes;
mod graceful_stop;
mod hang;
mod health;
mod hooks;
mod liveness;
mod output;
mod reaping;
mod restart;
mod signals;
mod stalled_volume;
mod stdin;
mod stop_signal;
mod tree;
mod unread_output;
mod unstartable;
mod users;
mod working_directory;
