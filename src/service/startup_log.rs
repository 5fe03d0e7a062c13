//! Builds the log messages that describe the service at startup.

use kubesup_render::package::{BasePackage, Package, Run};
use kubesup_settings::Hook;
use kubesup_settings::{Key, Reconfigure, Settings};
use kubesup_state::LocalPod;

/// Returns a message with the kubesup version, service group, package, Pod and peer Service.
pub(super) fn line(settings: &Settings, base: &BasePackage, pod: &LocalPod) -> String {
    let group = settings.service_group();
    let package = match base {
        Ok(package) if package.metadata.installed => {
            format!("package {}", package.metadata.ident())
        }
        Ok(package) if !package.metadata.path.is_empty() => {
            format!("package {}", package.metadata.path)
        }
        Ok(package) => match package.run() {
            Some(Run::Command(command)) => format!("command {}", command.program.to_string_lossy()),
            _ => "no package directory".to_owned(),
        },
        Err(_) => "unreadable package".to_owned(),
    };
    let members = match &settings.service {
        Some(service) => format!("members from Service {service}"),
        None => "no other members (no Service configured)".to_owned(),
    };
    // The namespace is unknown only with `--no-cluster`, and the name is then the hostname.
    let location = match &*pod.namespace {
        "" => format!("host {}", pod.name),
        namespace => format!("Pod {namespace}/{}", pod.name),
    };
    format!(
        "kubesup {} starting {group}: {package}, {location}, {members}",
        env!("CARGO_PKG_VERSION")
    )
}

/// Returns a message for each hook that a setting overrides.
pub(super) fn overridden_hooks(settings: &Settings, package: &Package) -> Vec<String> {
    let restarts = settings.reconfigure == Some(Reconfigure::Restart);
    let settings = [
        (
            Hook::HealthCheck,
            Key::HealthCheck,
            settings.health_check.is_some(),
        ),
        (
            Hook::Reconfigure,
            Key::Reconfigure,
            settings.reconfigure.is_some(),
        ),
        (Hook::FileUpdated, Key::Reconfigure, restarts),
        (Hook::Check, Key::Check, settings.check.is_some()),
    ];
    let overridden = settings
        .into_iter()
        .filter(|(hook, _, is_set)| *is_set && package.hooks.contains_key(hook));
    overridden
        .map(|(hook, key, _)| {
            let (hook, key) = (hook.name(), key.name());
            format!("ignoring the {hook} hook: the {key} setting overrides it")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kubesup_render::package::{CommandLine, Source};
    use kubesup_settings::Key;

    use super::*;
    use crate::test_support::settings;

    #[test]
    fn startup_message_names_package_pod_and_members() {
        let pod = LocalPod {
            namespace: "shop".into(),
            name: "db-0".into(),
            ..LocalPod::default()
        };
        let mut package = Package::default();
        let begin = format!("kubesup {} starting db.", env!("CARGO_PKG_VERSION"));
        let of = |package: &Package, given: &[(Key, &str)]| {
            let line = line(&settings(given), &Ok(Arc::new(package.clone())), &pod);
            let rest = line.strip_prefix(&begin).map(str::to_owned);
            rest.unwrap_or_else(|| panic!("{line}"))
        };
        package.command = Some(CommandLine {
            program: "nginx".into(),
            args: Vec::new(),
        });
        assert_eq!(
            of(&package, &[]),
            "default: command nginx, Pod shop/db-0, no other members (no Service configured)"
        );
        package.metadata.path = "/package".into();
        assert_eq!(
            of(&package, &[(Key::Group, "blue"), (Key::Service, "db")]),
            "blue: package /package, Pod shop/db-0, members from Service db"
        );
        let broken: BasePackage = Err(kubesup_render::error::ConfigErrors::default());
        assert!(line(&settings(&[]), &broken, &pod).contains("unreadable package"));
    }

    #[test]
    fn hook_overridden_by_setting_is_reported() {
        let source = Source {
            origin: "a test".into(),
            text: String::new(),
        };
        let hooks = [Hook::Run, Hook::Reconfigure].map(|hook| (hook, source.clone()));
        let package = Package {
            hooks: hooks.into(),
            ..Package::default()
        };
        let both = [
            (Key::Reconfigure, "signal:HUP"),
            (Key::HealthCheck, "tcp://:1"),
        ];
        assert_eq!(
            overridden_hooks(&settings(&both), &package),
            ["ignoring the reconfigure hook: the reconfigure setting overrides it"]
        );
        assert_eq!(overridden_hooks(&settings(&[]), &package), [""; 0]);
        assert_eq!(
            overridden_hooks(&settings(&both), &Package::default()),
            [""; 0]
        );
    }
}
