//! Checks in a container's history that every restart of the main process had a valid reason.

use std::collections::BTreeSet;

use serde_json::Value;

/// The ConfigMap key that the `run` hook template uses.
pub const RUN_HOOK_KEY: &str = "restarts";

/// The exit status of a program that cannot start because of a crashing edit or a dependency outage.
pub const REFUSED: i64 = 7;

/// The main processes observed in one container.
#[derive(Debug, Default)]
pub struct Programs {
    seen: BTreeSet<i64>,
    last: Option<i64>,
    killed: BTreeSet<i64>,
}

impl Programs {
    /// Records that the test kills this process.
    pub fn record_kill(&mut self, pid: i64) {
        self.killed.insert(pid);
    }

    pub fn has_seen(&self, pid: i64) -> bool {
        self.seen.contains(&pid)
    }

    /// Processes a `/v1/history` response. Returns an error if a change restarted the program without a valid reason.
    pub fn check_history(&mut self, history: &Value) -> Result<(), String> {
        let changes = history["changes"].as_array().into_iter().flatten().rev();
        let mut hook_changed = false;
        let mut refused = BTreeSet::new();
        for change in changes.filter(|change| change["previous_container"] == false) {
            let mut keys = change["changed"].as_array().into_iter().flatten();
            hook_changed |= keys.any(|entry| entry["key"] == RUN_HOOK_KEY);
            let hooks = change["hooks"].as_array().into_iter().flatten();
            for run in hooks.filter(|hook| hook["hook"] == "run") {
                // The process is still starting.
                let Some(pid) = run["pid"].as_i64() else {
                    continue;
                };
                refused.extend((run["exit_code"] == REFUSED).then_some(pid));
                if self.seen.insert(pid) {
                    let before = self.last.replace(pid);
                    let is_expected = before.is_none_or(|before| match change["reason"].as_str() {
                        Some("run_hook_updated") => hook_changed,
                        Some("run_hook_failed") => {
                            self.killed.contains(&before)
                                || refused.contains(&before)
                                || change["cause"] == "demotion timed out"
                        }
                        _ => false,
                    });
                    if !is_expected {
                        return Err(format!("{before:?} was replaced: {change:#}"));
                    }
                }
                hook_changed = false;
            }
        }
        Ok(())
    }
}
