//! Owns the names of all settings: one [`Key`] each, with where it may be set and its help. A key is spelled the same in
//! the settings file, as `--key`, as `KUBESUP_KEY` and as the annotation `kubesup.dev/key`; live ones have no flag and no
//! variable. Never parses a value.

use super::table::table;

/// The prefix of kubesup's annotations.
pub const ANNOTATION_PREFIX: &str = "kubesup.dev/";
/// The prefix of kubesup's environment variables.
pub const ENVIRONMENT_PREFIX: &str = "KUBESUP_";

macro_rules! keys {
    ($( $key:ident [$name:literal $value:literal $reach:ident $preset:ident($text:literal)] $help:literal $(+ $more:literal)? $({ $($field:tt)* })?; )*) => {
        /// One setting.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Key { $( #[doc = $help] $key, )* }

        impl Key {
            /// Every setting, in the order of the help.
            pub const ALL: &'static [Key] = &[ $( Key::$key, )* ];

            /// `health-check-interval`.
            pub fn name(self) -> &'static str { match self { $( Key::$key => $name, )* } }

            /// Who may set it.
            pub fn reach(self) -> Reach { match self { $( Key::$key => Reach::$reach, )* } }

            /// What stands for the value in the help.
            pub fn value_name(self) -> &'static str { match self { $( Key::$key => $value, )* } }

            /// One sentence for the help.
            pub fn help(self) -> &'static str { match self { $( Key::$key => $help, )* } }

            /// What the settings file says of it beside that; mostly nothing.
            #[cfg(test)]
            pub fn more_help(self) -> &'static str { match self { $( Key::$key => concat!($($more)?), )* } }

            /// Its default, or an example.
            pub fn preset(self) -> Preset { match self { $( Key::$key => Preset::$preset($text), )* } }
        }
    };
}

/// Who may set a key, besides the settings file, the environment and flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// Nobody else: it is needed before the Pod is known, or is the operator's alone.
    Local,
    /// The own Pod's annotation, read at the start.
    Pod,
    /// The own Pod's annotation, followed while kubesup runs.
    Live,
}

/// What a key is where nobody sets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preset {
    /// This, as it would be written.
    Is(&'static str),
    /// Nothing; the settings file has this as an example.
    Unset(&'static str),
}

table!(keys);

impl Key {
    /// The key of this spelling.
    pub fn from_name(name: &str) -> Option<Key> {
        Key::ALL.iter().copied().find(|key| key.name() == name)
    }

    /// What it is where nobody sets it, as that would be written.
    pub fn default(self) -> Option<&'static str> {
        match self.preset() {
            Preset::Is(text) => Some(text),
            Preset::Unset(_) => None,
        }
    }

    /// `KUBESUP_HEALTH_CHECK_INTERVAL`.
    pub fn environment_name(self) -> String {
        format!(
            "{ENVIRONMENT_PREFIX}{}",
            self.name().replace('-', "_").to_ascii_uppercase()
        )
    }

    /// `HAB_LISTEN_HTTP`.
    pub fn habitat_environment_name(self) -> String {
        format!("HAB_{}", self.name().replace('-', "_").to_ascii_uppercase())
    }

    /// Whether Habitat has it as a flag that counts in seconds.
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

/// The known name that `unknown` probably means.
pub fn did_you_mean<'a>(
    unknown: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let length = unknown.chars().count();
    let is_near = |distance: usize, name: &str| distance <= 1 + name.len() / 4;
    known
        .into_iter()
        // What is much longer is not looked at: it takes time and memory by its length.
        .filter(|name| is_near(length.abs_diff(name.len()), name))
        .map(|name| (strsim::damerau_levenshtein(unknown, name), name))
        .filter(|(distance, name)| is_near(*distance, name))
        .min()
        .map(|(_, name)| name)
}

/// `; did you mean X?`, or nothing.
pub fn hint<'a>(unknown: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    did_you_mean(unknown, known)
        .map(|name| format!("; did you mean {name}?"))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_spelling_everywhere() {
        for key in Key::ALL {
            assert_eq!(Key::from_name(key.name()), Some(*key));
        }
        assert_eq!(
            Key::HealthCheckInterval.environment_name(),
            "KUBESUP_HEALTH_CHECK_INTERVAL"
        );
    }

    #[test]
    fn a_typo_finds_its_key_and_nonsense_finds_none() {
        let names = || Key::ALL.iter().map(|key| key.name());
        assert_eq!(
            did_you_mean("health-check-intervall", names()),
            Some("health-check-interval")
        );
        assert_eq!(did_you_mean("confg", names()), Some("config"));
        assert_eq!(did_you_mean("completely-different", names()), None);
    }
}
