//! Generates command-line flags from the settings table.

use clap::{Arg, ArgAction, ArgMatches};
use kubesup_settings::keys::KeyScope;
use kubesup_settings::{Key, Layer, Origin};

/// Returns the settings that have flags. Live settings have none, so that Pod edits take effect.
pub(super) fn keys() -> impl Iterator<Item = Key> {
    Key::ALL
        .iter()
        .copied()
        .filter(|key| key.scope() != KeyScope::Live)
}

pub(super) fn flags() -> impl Iterator<Item = Arg> {
    keys().map(|key| {
        let arg = Arg::new(key.name())
            .long(key.name())
            .value_name(key.value_name())
            .help(help(key))
            .help_heading(heading(key));
        match key {
            // `hab sup run` has this short flag.
            Key::Topology => arg.short('t'),
            Key::Bind => arg.action(ArgAction::Append).num_args(1..),
            Key::Once | Key::Tty => optional_value(arg),
            _ => arg,
        }
    })
}

/// Makes `--flag` mean `--flag=true`. A value requires `=`, because the next argument may be the package.
pub(super) fn optional_value(arg: Arg) -> Arg {
    arg.num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true")
}

/// Returns the settings in `matches`, and the package if it follows `--bind`.
pub(super) fn layer(matches: &ArgMatches) -> (Layer, Option<String>) {
    let mut layer = Layer::new(Origin::Flag);
    let mut package = None;
    for key in keys() {
        let Some(values) = matches.get_many::<String>(key.name()) else {
            continue;
        };
        let mut values: Vec<String> = values.cloned().collect();
        if key == Key::Bind {
            // In `--bind db:pg core/app`, clap parses the package as another bind.
            package = values.pop_if(|last| !last.contains(':'));
        }
        layer = layer.with(key, values.join(","));
    }
    (layer, package)
}

/// Returns the description of a setting, with its default and environment variable.
///
/// clap must not apply either value, because it would then override the settings file and the Pod's annotations.
fn help(key: Key) -> String {
    let default = key.default().map(|value| format!(" [default: {value}]"));
    format!(
        "{}{} [env: {}]",
        key.help(),
        default.unwrap_or_default(),
        key.environment_name()
    )
}

/// Returns the help heading of a setting.
#[rustfmt::skip]
pub(super) fn heading(key: Key) -> &'static str {
    match key {
        Key::Package | Key::ConfigFrom | Key::Root | Key::UserToml | Key::FileModes | Key::Link | Key::LinkReplace | Key::Watch
        | Key::Strict | Key::Config | Key::Secrets | Key::Hooks | Key::Templates | Key::Files | Key::Env
            => "Package and files",
        Key::Cache | Key::CacheSecrets
            => "API server outages",
        Key::ListenHttp | Key::Key | Key::Certs | Key::CaCerts
            => "HTTP API",
        Key::Name | Key::Group | Key::Org | Key::BindingMode | Key::Bind | Key::Service | Key::MinMembers
        | Key::ClusterDomain
            => "Service group",
        Key::Topology | Key::SuitabilityInterval | Key::SuitabilityTimeout | Key::LeaseDuration
        | Key::DemotionTimeout | Key::RoleLabel
            => "Leader election",
        Key::Check | Key::CheckTimeout | Key::Reconfigure | Key::ReconfigureTimeout | Key::Debounce
        | Key::StabilityWindow
        | Key::Rollout | Key::RolloutMaxUnavailable | Key::RolloutTimeout
        | Key::ReconfigureConfirm | Key::ReconfigureError | Key::RestartIfChanged | Key::ReconfigureCredentials
            => "Configuration changes",
        Key::HealthCheck | Key::HealthCheckInterval | Key::HealthCheckTimeout | Key::HealthCheckThreshold
        | Key::HealthCheckStartDelay | Key::OnHealthFailure
            => "Health checks",
        Key::Once | Key::Tty | Key::User | Key::OnExit
        | Key::ServiceMinBackoffPeriod | Key::ServiceMaxBackoffPeriod | Key::ServiceRestartCooldownPeriod
        | Key::RestartBudget | Key::StartTimeout
            => "Startup and restarts",
        Key::ShutdownTimeout | Key::PostStopTimeout | Key::StopSignal | Key::SignalTarget | Key::RewriteSignal
        | Key::RemapExit | Key::DrainDelay | Key::DrainTimeout
            => "Signals and shutdown",
        Key::Output | Key::LogFormat | Key::TerminationLog | Key::Events
            => "Logs and Events",
    }
}
