//! Values for the tests of this crate and its dependents.

use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::signal::TERM;
use kubesup_settings::{Layers, Settings, SignalTarget, resolve};

use crate::{CheckKind, Policy, ReconfigureKind};

impl Default for Policy {
    fn default() -> Self {
        let layers = Layers {
            below_pod: Vec::new(),
            above_pod: Vec::new(),
        };
        Policy {
            settings: Arc::new(resolve(&layers, None).expect("the defaults")),
            reconfigure: ReconfigureKind::Hook,
            shutdown_timeout: None,
            grace: Duration::from_secs(30),
            probe_grace: None,
            restart_timeout: Duration::from_secs(300),
            signal_target: SignalTarget::Group,
            stop_signal: None,
            declared_stop_signal: TERM,
            check: CheckKind::Hook,
            drain: None,
            seed: 1,
        }
    }
}

impl Policy {
    /// Returns the policy with modified settings.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Settings)) -> Policy {
        change(Arc::make_mut(&mut self.settings));
        self
    }
}
