//! Defines the configuration of the lifecycle.

use std::sync::Arc;
use std::time::Duration;

use kubesup_settings::{Settings, SignalTarget};

/// The source of health checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckKind {
    /// The `health-check` hook, if present. As in Habitat, each result takes effect immediately.
    Hook,
    /// The `health-check` setting. A healthy program is WARNING after a failure, and CRITICAL once consecutive failures
    /// reach the threshold.
    Setting,
}

/// How the program is notified of changes to `config/`, and to `files/` if no `file-updated` hook exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconfigureKind {
    /// The `reconfigure` hook, or a restart if the hook does not exist.
    Hook,
    /// Like `Hook`, but a service file that no hook reloads is only written, as Habitat's supervisor does.
    HabitatHook,
    /// The `reconfigure` setting, which overrides the hook.
    Setting,
    /// A signal, which gives no confirmation that the program loaded the change.
    Signal,
    /// A restart for any change, even if a reload hook exists.
    Restart,
    /// No notification, because the program watches its own files.
    None,
}

/// The timing of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    /// The delay after the endpoints are removed, which lets kube-proxy and load balancers catch up.
    pub linger: Duration,
    /// The timeout for the whole drain, including the delay.
    pub max: Duration,
    /// How long the kubelet can take to find this Pod unready. Before a planned restart, only that verdict removes the
    /// endpoints, so the drain can outlast `max`.
    pub probe_delay: Duration,
}

/// The lifecycle configuration, resolved from the settings, the package and this Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// The settings, for values that have no other source.
    pub settings: Arc<Settings>,
    /// How the program is notified of changes.
    pub reconfigure: ReconfigureKind,
    /// How long the main process may take to stop, if configured.
    pub shutdown_timeout: Option<Duration>,
    /// The Pod's grace period, which must cover the whole shutdown, including hooks.
    pub grace: Duration,
    /// The shortest grace period of this container's probes. A failed probe stops the container without deleting the
    /// Pod.
    pub probe_grace: Option<Duration>,
    /// How long a restarted program may take to pass its first health check before a liveness probe counts again.
    pub restart_timeout: Duration,
    /// Whether signals go to the main process or its process group.
    pub signal_target: SignalTarget,
    /// The package's stop signal.
    pub stop_signal: Option<i32>,
    /// The signal that is declared to stop the container. If kubesup initiates a stop, it acts as if it had received
    /// this signal.
    pub declared_stop_signal: i32,
    /// The source of health checks.
    pub check: CheckKind,
    /// The drain timing, or `None` to skip the drain.
    pub drain: Option<Drain>,
    /// The jitter seed, which should differ between members.
    pub seed: u64,
}
