//! Derives the lifecycle policy and the stop signals from the settings, this Pod and the package.

use std::sync::Arc;
use std::time::Duration;

use kubesup_lifecycle::{CheckKind, Drain, Policy, ReconfigureKind};
use kubesup_render::package::{Package, Run};
use kubesup_settings::signal;
use kubesup_settings::{Reconfigure, Settings, SignalTarget};
use kubesup_state::{DEFAULT_GRACE_SECONDS, LocalPod};

/// The timeout of a drain if `drain-timeout` is not set.
///
/// The endpoints of a deleted Pod usually change within a second, and the program needs the rest of the grace period.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the lifecycle policy.
pub(super) fn policy(
    settings: &Arc<Settings>,
    pod: Option<&LocalPod>,
    package: Option<&Package>,
) -> Policy {
    let grace = pod.map_or(DEFAULT_GRACE_SECONDS, |pod| pod.grace_seconds);
    let metadata = package.map(|package| &package.metadata);
    Policy {
        settings: Arc::clone(settings),
        reconfigure: reconfigure_kind(settings, package),
        shutdown_timeout: settings.shutdown_timeout.or_else(|| {
            metadata
                .and_then(|metadata| metadata.shutdown_timeout)
                .map(Duration::from_secs)
        }),
        grace: Duration::from_secs(u64::try_from(grace).unwrap_or_default()),
        probe_grace: pod
            .and_then(|pod| pod.container.probe_grace)
            .map(Duration::from_secs),
        restart_timeout: settings
            .rollout_timeout
            .max(pod.map_or_default(|pod| pod.container.probes.startup_time)),
        signal_target: settings.signal_target.unwrap_or_else(|| {
            match package.and_then(Package::run) {
                Some(Run::Command(_)) => SignalTarget::Process,
                Some(Run::Hook(_)) | None => SignalTarget::Group,
            }
        }),
        stop_signal: metadata
            .and_then(|metadata| metadata.shutdown_signal.as_deref())
            .and_then(signal::number),
        declared_stop_signal: settings
            .stop_signal
            .or_else(|| pod.and_then(container_stop_signal))
            .unwrap_or(signal::TERM),
        check: if settings.health_check.is_some() {
            CheckKind::Setting
        } else {
            CheckKind::Hook
        },
        drain: Some(drain(settings, pod)),
        seed: pod.map_or(1, |pod| seed(&pod.uid)),
    }
}

/// Returns the timing of a drain. A slow readiness probe extends only the default timeout.
fn drain(settings: &Settings, pod: Option<&LocalPod>) -> Drain {
    Drain {
        linger: settings.drain_delay,
        max: settings.drain_timeout.unwrap_or(DRAIN_TIMEOUT),
        probe_delay: match (settings.drain_timeout, pod) {
            (None, Some(pod)) => probe_delay(settings, pod),
            _ => Duration::ZERO,
        },
    }
}

/// Returns how long a readiness probe of kubesup takes to notice a drain. A probe of the program never notices it.
fn probe_delay(settings: &Settings, pod: &LocalPod) -> Duration {
    match pod.container.probes.readiness {
        Some(probe) if !probe.tests_program(settings.listen_http) => probe.time_to_fail,
        _ => Duration::ZERO,
    }
}

/// Returns the method that reloads the program.
fn reconfigure_kind(settings: &Settings, package: Option<&Package>) -> ReconfigureKind {
    match settings.reconfigure {
        None if package.is_some_and(|it| it.metadata.installed) => ReconfigureKind::HabitatHook,
        None => ReconfigureKind::Hook,
        Some(Reconfigure::Signal(_)) => ReconfigureKind::Signal,
        Some(Reconfigure::Http { .. } | Reconfigure::Exec(_)) => ReconfigureKind::Setting,
        Some(Reconfigure::Restart) => ReconfigureKind::Restart,
        Some(Reconfigure::None) => ReconfigureKind::None,
    }
}

/// Derives the jitter seed from the Pod UID, so that group members choose different delays.
pub(super) fn seed(uid: &str) -> u64 {
    uid.bytes()
        .fold(0_u64, |seed, byte| seed.rotate_left(7) ^ u64::from(byte))
}

/// Returns the stop signals from the settings and the container, in addition to SIGTERM, SIGINT and SIGQUIT.
pub(super) fn stop_signals(settings: &Settings, pod: &LocalPod) -> Vec<i32> {
    let container = container_stop_signal(pod);
    settings.stop_signal.into_iter().chain(container).collect()
}

fn container_stop_signal(pod: &LocalPod) -> Option<i32> {
    signal::number(pod.container.stop_signal.as_deref()?)
}

#[cfg(test)]
mod tests {
    use kubesup_render::package::PackageMetadata;
    use kubesup_settings::Key;
    use kubesup_state::Container;

    use super::*;

    fn settings(given: &[(Key, &str)]) -> Arc<Settings> {
        Arc::new(crate::test_support::settings(given))
    }

    fn pod(uid: &str, stop_signal: Option<&str>) -> LocalPod {
        LocalPod {
            uid: uid.into(),
            grace_seconds: 7,
            container: Container {
                stop_signal: stop_signal.map(Into::into),
                ..Container::default()
            },
            ..LocalPod::default()
        }
    }

    fn package(metadata: PackageMetadata) -> Package {
        Package {
            metadata,
            ..Package::default()
        }
    }

    #[test]
    fn restart_gets_rollout_timeout_or_longer_time_of_first_start() {
        for (startup, expected) in [(0, 300), (1800, 1800)] {
            let mut pod = pod("a", None);
            pod.container.probes.startup_time = Duration::from_secs(startup);
            let timeout = policy(&settings(&[]), Some(&pod), None).restart_timeout;
            assert_eq!(timeout.as_secs(), expected);
        }
    }

    #[test]
    fn grace_period_comes_from_pod_or_kubernetes_default() {
        let settings = settings(&[]);
        let grace = |pod: Option<&LocalPod>| policy(&settings, pod, None).grace;
        assert_eq!(grace(None), Duration::from_secs(30));
        assert_eq!(grace(Some(&pod("a", None))), Duration::from_secs(7));
    }

    #[test]
    fn shutdown_timeout_setting_overrides_package() {
        let package = package(PackageMetadata {
            shutdown_timeout: Some(8),
            shutdown_signal: Some("QUIT".into()),
            ..PackageMetadata::default()
        });
        let by_package = policy(&settings(&[]), None, Some(&package));
        assert_eq!(by_package.shutdown_timeout, Some(Duration::from_secs(8)));
        assert_eq!(by_package.stop_signal, Some(3));
        let given = settings(&[(Key::ShutdownTimeout, "4s")]);
        let by_settings = policy(&given, None, Some(&package));
        assert_eq!(by_settings.shutdown_timeout, Some(Duration::from_secs(4)));
    }

    #[test]
    fn health_check_setting_overrides_hook() {
        let check = |given: &[(Key, &str)]| policy(&settings(given), None, None).check;
        assert_eq!(check(&[]), CheckKind::Hook);
        assert_eq!(
            check(&[(Key::HealthCheck, "tcp://:5432")]),
            CheckKind::Setting
        );
    }

    #[test]
    fn reconfigure_setting_overrides_hook() {
        let kind = |given: &[(Key, &str)]| policy(&settings(given), None, None).reconfigure;
        assert_eq!(kind(&[]), ReconfigureKind::Hook);
        assert_eq!(
            kind(&[(Key::Reconfigure, "signal:HUP")]),
            ReconfigureKind::Signal
        );
        assert_eq!(
            kind(&[(Key::Reconfigure, "exec:true")]),
            ReconfigureKind::Setting
        );
    }

    #[test]
    fn habitat_package_keeps_habitat_reload_rules() {
        let kind = |installed| {
            let package = package(PackageMetadata {
                installed,
                ..PackageMetadata::default()
            });
            policy(&settings(&[]), None, Some(&package)).reconfigure
        };
        assert_eq!(kind(true), ReconfigureKind::HabitatHook);
        assert_eq!(kind(false), ReconfigureKind::Hook);
    }

    #[test]
    fn group_members_have_different_seeds() {
        let settings = settings(&[]);
        let seed = |uid: &str| policy(&settings, Some(&pod(uid, None)), None).seed;
        assert_ne!(seed("a"), seed("b"));
        assert_eq!(seed("a"), seed("a"));
    }

    #[test]
    fn stop_signal_setting_overrides_container() {
        let declared = |given: &[(Key, &str)], container| {
            policy(&settings(given), Some(&pod("a", container)), None).declared_stop_signal
        };
        assert_eq!(declared(&[], None), 15);
        assert_eq!(declared(&[], Some("SIGQUIT")), 3);
        assert_eq!(declared(&[(Key::StopSignal, "INT")], Some("SIGQUIT")), 2);
    }

    #[test]
    fn stop_signals_include_setting_and_image() {
        let pod = pod("a", Some("SIGQUIT"));
        assert_eq!(stop_signals(&settings(&[]), &pod), [3]);
        let real_time = self::pod("a", Some("SIGRTMIN+3"));
        assert_eq!(stop_signals(&settings(&[]), &real_time), [37]);
        let given = settings(&[(Key::StopSignal, "USR1")]);
        assert_eq!(stop_signals(&given, &pod), [10, 3]);
    }
}
