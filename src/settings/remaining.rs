//! Describes the processes that remain after the main process exits.

use std::fmt;

/// The processes that remain after the main process exited.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RemainingProcesses {
    /// The number of processes.
    pub processes: usize,
    /// The PIDs and names of the first few processes.
    pub first: Vec<(i32, String)>,
    /// The number of processes that kubesup is not permitted to signal.
    pub not_permitted: usize,
}

impl fmt::Display for RemainingProcesses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.processes == 1 { "" } else { "es" };
        write!(f, "{} process{plural}", self.processes)?;
        for (index, (pid, name)) in self.first.iter().enumerate() {
            let before = if index == 0 { ": " } else { ", " };
            write!(f, "{before}{pid} ({name})")?;
        }
        if self.processes > self.first.len() {
            write!(f, " and others")?;
        }
        if self.not_permitted > 0 {
            let not_permitted = self.not_permitted;
            write!(
                f,
                "; cannot signal {not_permitted} owned by another user: give kubesup the KILL capability"
            )?;
        }
        Ok(())
    }
}
