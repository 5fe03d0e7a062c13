//! Defines the values of the rollout settings.

use serde::{Deserialize, Serialize};

/// How the members of a group apply a ConfigMap edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RolloutMode {
    /// The setting has no value. The mode becomes `Canary` if the Pod can use its rollout state, and otherwise behaves
    /// as `Parallel`.
    #[default]
    Unset,
    /// All members apply the edit immediately.
    Parallel,
    /// One member applies the edit first, and the others follow if it stays healthy.
    Canary,
}

/// How many members may be updating or unavailable.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    derive_more::Display,
)]
#[serde(rename_all = "camelCase")]
pub enum MaxUnavailable {
    /// A number of members.
    #[display("{_0}")]
    Count(u16),
    /// A percentage of the members.
    #[display("{_0}%")]
    Percent(u8),
}

impl MaxUnavailable {
    /// Returns the limit for a group of this size: rounded down, but at least 1.
    pub fn of(self, members: usize) -> usize {
        let limit = match self {
            MaxUnavailable::Count(count) => usize::from(count),
            MaxUnavailable::Percent(percent) => members * usize::from(percent) / 100,
        };
        limit.max(1)
    }
}

/// Returns the name of the ConfigMap with a group's rollout state.
pub fn rollout_state_name(service: &str, group: &str) -> String {
    format!("kubesup.{service}.{group}.rollout")
}

/// Parses `rollout-max-unavailable`: a positive number, or a percentage from `1%` to `100%`.
pub(super) fn max_unavailable(text: &str) -> Result<MaxUnavailable, String> {
    let parsed = match text.strip_suffix('%') {
        Some(percent) => percent.parse().map(MaxUnavailable::Percent),
        None => text.parse().map(MaxUnavailable::Count),
    };
    match parsed {
        Ok(valid @ (MaxUnavailable::Count(1..) | MaxUnavailable::Percent(1..=100))) => Ok(valid),
        _ => Err(format!(
            "invalid limit {text:?}: expected a number from 1 to 65535, or a percentage from 1% to 100%"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Layer, Layers, Origin, Problem, load, resolve};

    #[test]
    fn percentage_rounds_down_to_at_least_one() {
        let limits = |text| [0, 3, 7, 8, 200].map(|size| max_unavailable(text).unwrap().of(size));
        assert_eq!(limits("25%"), [1, 1, 1, 2, 50]);
        assert_eq!(limits("100%"), [1, 3, 7, 8, 200]);
        assert_eq!(limits("2"), [2; 5]);
        for text in ["0", "0%", "101%", "-1", "1.5", "%", "half"] {
            assert!(max_unavailable(text).is_err(), "{text}");
        }
    }

    fn state_name(values: &[(Key, &str)]) -> Result<Option<String>, Vec<Problem>> {
        let layers = Layers {
            below_pod: vec![load::defaults()],
            above_pod: vec![],
        };
        let pod = Layer::new(Origin::Pod("shop/demo-0".into()));
        let pod = values
            .iter()
            .fold(pod, |layer, (key, text)| layer.with(*key, *text));
        resolve(&layers, Some(&pod)).map(|settings| settings.rollout_state_name())
    }

    #[test]
    fn error_for_rolling_names_canary() {
        let problems = state_name(&[(Key::Rollout, "rolling")]).unwrap_err();
        assert!(problems[0].reason.contains("parallel, canary"));
    }

    #[test]
    fn only_unset_mode_with_service_can_default_to_canary() {
        let name = |values: &[(Key, &str)]| {
            let flags = values.iter();
            let flags = flags.fold(load::defaults(), |layer, (key, text)| {
                layer.with(*key, *text)
            });
            let settings = resolve(&Layers::default(), Some(&flags)).unwrap();
            settings.default_rollout_state_name()
        };
        let service = (Key::Service, "web");
        assert_eq!(name(&[service]).unwrap(), "kubesup.web.default.rollout");
        assert_eq!(name(&[]), None);
        assert_eq!(name(&[service, (Key::Rollout, "parallel")]), None);
        assert_eq!(name(&[service, (Key::Once, "true")]), None);
    }

    #[test]
    fn only_canary_services_have_rollout_state() {
        let (canary, service) = ((Key::Rollout, "canary"), (Key::Service, "web"));
        let name = state_name(&[canary, service, (Key::Group, "blue")]).unwrap();
        assert_eq!(name.as_deref(), Some("kubesup.web.blue.rollout"));
        assert_eq!(state_name(&[service]).unwrap(), None);
        assert_eq!(state_name(&[canary, (Key::Once, "true")]).unwrap(), None);
        let problems = state_name(&[canary]).unwrap_err();
        assert!(
            problems[0]
                .reason
                .starts_with("rollout: canary requires a Service")
        );
    }
}
