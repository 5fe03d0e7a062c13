//! Generates command-line flags from the settings table.

use clap::{Arg, ArgAction, ArgMatches};

use kubesup_common::settings::keys::Reach;
use kubesup_common::settings::{Key, Layer, Origin};

/// Returns the settings that have flags. Live settings have none, so that Pod edits take effect.
pub(super) fn keys() -> impl Iterator<Item = Key> {
    Key::ALL
        .iter()
        .copied()
        .filter(|key| key.reach() != Reach::Live)
}

pub(super) fn flags() -> impl Iterator<Item = Arg> {
    keys().map(|key| {
        let arg = Arg::new(key.name())
            .long(key.name())
            .value_name(key.value_name())
            .help(key.help());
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
