//! Detects changes to this Pod's settings that take effect only when kubesup restarts.

use super::keys::KeyScope;
use super::{Key, Settings, private};

impl Settings {
    /// Returns a message for each changed setting that is read only at startup. The new values are marked as private.
    pub fn pending(&self, now: &Settings) -> Vec<String> {
        let keys = Key::ALL.iter().filter(|key| key.scope() == KeyScope::Pod);
        let differs = keys.filter(|key| self.raw_values.get(key) != now.raw_values.get(key));
        let mut lines: Vec<String> = differs
            .map(|key| line(key.name(), now.raw_values.get(key)))
            .collect();
        if self.version != now.version {
            lines.push(line("version", Some(&now.version)));
        }
        lines
    }
}

fn line(name: &str, value: Option<&String>) -> String {
    let change = match value {
        Some(value) => format!("changed to {}", private::mark(value)),
        None => "was unset".to_owned(),
    };
    format!("{name} {change} on this Pod; the change takes effect when kubesup restarts")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::KeyDefault;
    use crate::{Layer, Layers, Origin, load, resolve};

    /// Returns the settings for a Pod with these annotations.
    fn settings_with(values: &[(Key, &str)]) -> Settings {
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![],
        };
        let pod = Layer::new(Origin::Pod("shop/demo-0".into()));
        let pod = values
            .iter()
            .fold(pod, |layer, (key, text)| layer.with(*key, *text));
        resolve(&layers, Some(&pod)).unwrap_or_else(|problems| panic!("{values:?}: {problems:?}"))
    }

    /// Returns a value other than the key's default.
    fn non_default_value(key: Key) -> &'static str {
        match key {
            Key::Topology => "leader",
            Key::BindingMode => "relaxed",
            Key::MinMembers => "all",
            Key::Bind => "db:pg",
            Key::LeaseDuration => "20s",
            Key::DemotionTimeout => "2s",
            Key::RestartBudget => "7/1m",
            Key::OnExit => "exit",
            Key::StopSignal => "USR2",
            Key::RemapExit => "143=0",
            Key::FileModes => "app.conf=0640",
            Key::Link => "app.conf=/etc/app.conf",
            Key::Watch => "/etc/app",
            Key::SignalTarget => "process",
            Key::RewriteSignal => "TERM=QUIT",
            Key::Output => "inherit",
            Key::LogFormat => "json",
            Key::HealthCheck => "tcp://:1",
            Key::Reconfigure => "signal:HUP",
            Key::ReconfigureConfirm => "workers",
            Key::ReconfigureError => "^Error",
            Key::RestartIfChanged => "none",
            Key::ReconfigureCredentials => "files/token",
            Key::HealthCheckThreshold => "9",
            Key::OnHealthFailure => "restart",
            Key::Rollout => "canary",
            Key::RolloutMaxUnavailable => "2",
            _ if key.value_name() == "BOOL"
                && key.default_or_example() == KeyDefault::Is("true") =>
            {
                "false"
            }
            _ if key.value_name() == "BOOL" => "true",
            _ if key.value_name() == "DURATION" => "77s",
            _ => "another",
        }
    }

    #[test]
    fn only_startup_settings_become_pending() {
        let service = (Key::Service, "peers");
        let before = settings_with(&[service]);
        for key in Key::ALL.iter().filter(|key| key.scope() != KeyScope::Local) {
            let edited = settings_with(&[service, (*key, non_default_value(*key))]);
            let pending = before.pending(&edited);
            if key.scope() == KeyScope::Pod {
                let line = format!(
                    "{} changed to {} on this Pod; the change takes effect when kubesup restarts",
                    key.name(),
                    private::mark(non_default_value(*key))
                );
                assert_eq!(pending, [line]);
                assert_eq!(edited.pending(&before).len(), 1, "reverted: {key:?}");
            } else {
                assert_eq!(pending, Vec::<String>::new(), "{key:?}");
            }
        }
    }

    #[test]
    fn version_change_and_removed_setting_are_pending() {
        let before = settings_with(&[(Key::Service, "peers")]);
        let version = "1.2.3".to_owned();
        let newer = Settings {
            version,
            ..before.clone()
        };
        assert_eq!(
            before.pending(&newer),
            [
                "version changed to \u{2e04}1.2.3\u{2e05} on this Pod; the change takes effect when kubesup restarts"
            ]
        );
        assert_eq!(
            before.pending(&settings_with(&[])),
            ["service was unset on this Pod; the change takes effect when kubesup restarts"]
        );
    }

    #[test]
    fn with_live_updates_only_live_settings() {
        let before = settings_with(&[]);
        for key in Key::ALL.iter().filter(|key| key.scope() != KeyScope::Local) {
            let service = (Key::Service, "peers");
            let edited = settings_with(&[service, (*key, non_default_value(*key))]);
            let mut effective = before.with_live(&edited);
            effective.raw_values.clone_from(&before.raw_values);
            assert_eq!(
                effective != before,
                key.scope() == KeyScope::Live,
                "{key:?}"
            );
        }
    }
}
