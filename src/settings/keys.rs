//! Defines a [`Key`] for each setting, with its name, scope and help text.
//!
//! The same name is used in the settings file, the flag `--key`, the variable `KUBESUP_KEY` and the annotation
//! `kubesup.dev/key`. Live settings have no flag or variable.

use super::table::table;

/// The prefix of kubesup's annotations.
pub const ANNOTATION_PREFIX: &str = "kubesup.dev/";
/// The prefix of kubesup's environment variables.
pub const ENVIRONMENT_PREFIX: &str = "KUBESUP_";
/// The variable that provides a configuration layer regardless of the package name.
pub const CFG_VARIABLE: &str = "KUBESUP_CFG";
/// The only source of the HTTP API's token, which keeps the token out of files and command lines.
pub const TOKEN_VARIABLE: &str = "HAB_SUP_GATEWAY_AUTH_TOKEN";

macro_rules! keys {
    ($( $key:ident [$name:literal $value:literal $scope:ident $default:ident($text:literal)] $help:literal $(+ $more:literal)? $({ $($field:tt)* })?; )*) => {
        /// Identifies a setting.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Key { $( #[doc = $help] $key, )* }

        impl Key {
            /// All settings, in the order of the help output.
            pub const ALL: &'static [Key] = &[ $( Key::$key, )* ];

            /// Returns the setting's name, such as `health-check-interval`.
            pub fn name(self) -> &'static str { match self { $( Key::$key => $name, )* } }

            /// Returns the scope in which the key can be set.
            pub fn scope(self) -> KeyScope { match self { $( Key::$key => KeyScope::$scope, )* } }

            /// Returns the value placeholder for the help output.
            pub fn value_name(self) -> &'static str { match self { $( Key::$key => $value, )* } }

            /// Returns the summary for the help output.
            pub fn help(self) -> &'static str { match self { $( Key::$key => $help, )* } }

            /// Returns additional documentation for the settings file, which may be empty.
            #[cfg(test)]
            pub fn more_help(self) -> &'static str { match self { $( Key::$key => concat!($($more)?), )* } }

            /// Returns the default value or an example.
            pub fn default_or_example(self) -> KeyDefault { match self { $( Key::$key => KeyDefault::$default($text), )* } }
        }
    };
}

/// Whether a Pod annotation can set a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyScope {
    /// No annotation. The value is needed before the Pod is read, or is reserved for the operator.
    Local,
    /// An annotation on this Pod, read at startup.
    Pod,
    /// An annotation on this Pod, applied while kubesup runs.
    Live,
}

/// The value of a key that no layer sets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyDefault {
    /// The unparsed default value.
    Is(&'static str),
    /// No default. Contains an example for the settings file.
    Unset(&'static str),
}

table!(keys);

impl Key {
    /// The settings that most workloads need. `kubesup run -h` and the settings reference start with them.
    pub const COMMON: &'static [Key] = &[
        Key::Reconfigure,
        Key::Check,
        Key::HealthCheck,
        Key::Rollout,
        Key::StabilityWindow,
        Key::StopSignal,
        Key::Watch,
        Key::Service,
        Key::Package,
        Key::Link,
        Key::Bind,
        Key::Config,
        Key::Templates,
        Key::Files,
    ];

    /// Returns the key with this name.
    pub fn from_name(name: &str) -> Option<Key> {
        Key::ALL.iter().copied().find(|key| key.name() == name)
    }

    /// Returns the unparsed default value, if any.
    pub fn default(self) -> Option<&'static str> {
        match self.default_or_example() {
            KeyDefault::Is(text) => Some(text),
            KeyDefault::Unset(_) => None,
        }
    }

    /// Returns the environment variable name, such as `KUBESUP_HEALTH_CHECK_INTERVAL`.
    pub fn environment_name(self) -> String {
        format!(
            "{ENVIRONMENT_PREFIX}{}",
            self.name().replace('-', "_").to_ascii_uppercase()
        )
    }

    /// Returns Habitat's environment variable name, such as `HAB_LISTEN_HTTP`.
    pub fn habitat_environment_name(self) -> String {
        format!("HAB_{}", self.name().replace('-', "_").to_ascii_uppercase())
    }

    /// Returns whether Habitat has this flag and takes its value in seconds.
    pub fn is_seconds_in_habitat(self) -> bool {
        matches!(
            self,
            Key::HealthCheckInterval
                | Key::ServiceMinBackoffPeriod
                | Key::ServiceMaxBackoffPeriod
                | Key::ServiceRestartCooldownPeriod
                | Key::ShutdownTimeout
        )
    }
}

/// Returns the closest valid name if `unknown` is a likely typo.
pub fn did_you_mean<'a>(
    unknown: &str,
    valid_names: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let length = unknown.chars().count();
    let is_near = |distance: usize, name: &str| distance <= 1 + name.len() / 4;
    valid_names
        .into_iter()
        // Compare lengths first, because the edit distance is expensive to compute for long input.
        .filter(|name| is_near(length.abs_diff(name.len()), name))
        .map(|name| (strsim::damerau_levenshtein(unknown, name), name))
        .filter(|(distance, name)| is_near(*distance, name))
        .min()
        .map(|(_, name)| name)
}

/// Returns `; did you mean X?`, or an empty string if no name is similar.
pub fn hint<'a>(unknown: &str, valid_names: impl IntoIterator<Item = &'a str>) -> String {
    did_you_mean(unknown, valid_names).map_or_default(|name| format!("; did you mean {name}?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_name_round_trips_and_maps_to_variable() {
        for key in Key::ALL {
            assert_eq!(Key::from_name(key.name()), Some(*key));
        }
        assert_eq!(
            Key::HealthCheckInterval.environment_name(),
            "KUBESUP_HEALTH_CHECK_INTERVAL"
        );
    }

    #[test]
    fn suggests_key_only_for_similar_names() {
        let names = || Key::ALL.iter().map(|key| key.name());
        assert_eq!(
            did_you_mean("health-check-intervall", names()),
            Some("health-check-interval")
        );
        assert_eq!(did_you_mean("confg", names()), Some("config"));
        assert_eq!(did_you_mean("completely-different", names()), None);
    }
}
