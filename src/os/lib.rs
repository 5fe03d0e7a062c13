//! Operating system services: processes, files, requests to the program, standard output, logging, clocks and metrics.
//!
//! The modules that only the supervisor uses exist only on Linux. The others also build for macOS.

pub mod blocking;
pub mod clock;
pub mod control_socket;
pub mod files;
pub mod http_client;
pub mod log;
#[cfg(target_os = "linux")]
pub mod metrics;
pub mod probe;
#[cfg(target_os = "linux")]
pub mod process;
pub mod stdio;
