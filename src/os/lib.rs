//! Operating system services: processes, files, standard output, logging, clocks and metrics.

pub mod blocking;
pub mod clock;
pub mod files;
pub mod http_client;
pub mod log;
pub mod metrics;
pub mod process;
pub mod stdio;
