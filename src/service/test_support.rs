//! An in-memory environment for tests of the service, in this crate and its dependents.
#![allow(
    missing_docs,
    clippy::missing_panics_doc,
    clippy::panic,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "test code, which Clippy does not recognize behind a feature"
)]

pub mod program;
pub mod simulator;

use std::time::Duration;

use kubesup_election::Moment;
use kubesup_lifecycle::Now;
use kubesup_settings::{Key, Layer, Layers, Origin, Settings, load, resolve};
use kubesup_state::ClusterState;

use crate::Clocks;

/// Returns the settings of a service named `db` with these flags.
pub fn settings(given: &[(Key, &str)]) -> Settings {
    let name = Layer::new(Origin::Flag).with(Key::Name, "db");
    let flags = given
        .iter()
        .fold(name, |layer, (key, value)| layer.with(*key, *value));
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    };
    resolve(&layers, None).expect("settings")
}

/// Returns a cluster state that contains only this Pod.
pub fn empty_state() -> ClusterState {
    ClusterState::default()
}

/// Returns the clocks at this many seconds after startup.
pub fn at(seconds: u64) -> Clocks {
    clocks(Duration::from_secs(seconds))
}

pub fn clocks(now: Duration) -> Clocks {
    let micros = i64::try_from(now.as_micros()).expect("duration fits in i64");
    Clocks {
        lifecycle: Now {
            mono: now,
            wall: now.as_secs(),
        },
        leadership: Moment {
            boot: now,
            wall: micros,
        },
    }
}
