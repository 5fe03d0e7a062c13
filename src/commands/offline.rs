//! Loads the package and the manifests once, in the same way as `kubesup run`, for commands that only render or print.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::app::source::{PackageSource, above, given, local_identity};
use crate::app::{self, StartError, Surroundings, layers, package_directory, usage};
use kubesup_common::settings::{Settings, resolve};
use kubesup_manifests::Objects;
use kubesup_render::package::Package;
use kubesup_render::package::problems::Problems;
use kubesup_state::{Fold, PodIdentity, View, World};

/// The inputs of the first render.
pub(super) struct Offline {
    pub(super) world: Arc<World>,
    /// The package with its local layers, before ConfigMap overlays.
    pub(super) base: Arc<Package>,
    pub(super) settings: Arc<Settings>,
    pub(super) warnings: Vec<String>,
}

/// Loads all inputs, or returns all errors. `no_input_error` is used if neither a package nor manifests are given.
pub(super) fn gather(
    arguments: &app::Arguments,
    surroundings: &Surroundings,
    nothing: &str,
) -> Result<Offline, StartError> {
    let identity = local_identity(arguments, surroundings);
    let given = given(arguments, surroundings)?;
    let objects = if arguments.manifests.is_empty() {
        Ok(kubesup_manifests::none(&given.wish))
    } else {
        kubesup_manifests::load(&given)
    };
    let objects = objects.map_err(|errors| {
        let lines = Problems::of(errors).into_lines();
        if given.files.are_there() {
            StartError::Problems(lines)
        } else {
            StartError::Usage(lines)
        }
    })?;
    let environment = above(
        &surroundings.environment,
        objects.literal_environment(&identity),
    );
    // Omit the local mode defaults, so that the output matches a cluster and does not depend on the user.
    let layers = layers(arguments, surroundings, None, &environment)?;
    let settings = resolve(&layers, None).map_err(usage)?;
    let directory = package_directory(&settings, arguments);
    let problem = match &settings.user_toml {
        _ if directory.is_none() && arguments.manifests.is_empty() => Some(nothing.to_owned()),
        Some(path) if !path.exists() => Some(format!(
            "cannot read user.toml {}: no such file",
            path.display()
        )),
        _ => None,
    };
    if let Some(problem) = problem {
        return Err(StartError::Usage(vec![problem]));
    }
    let mut package = PackageSource {
        directory,
        config_from: settings.config_from.clone(),
        command: arguments.command.clone(),
        environment: environment.clone(),
        ..PackageSource::default()
    };
    let identity = PodIdentity {
        pod_name: String::new(),
        ..identity
    };
    let view = observe(Fold::new(identity, layers), &objects);
    let settings = view.settings.unwrap_or_else(|| Arc::new(settings));
    let settings = Arc::new(located(&settings));
    let base = kubesup_supervisor::lay_once(
        &package.read(),
        &settings.name,
        environment,
        &kubesup_service::user_toml(&settings),
    );
    match (view.world, base) {
        (Some(world), Ok(base)) => Ok(Offline {
            world,
            base,
            settings,
            warnings: objects.remarks().into_iter().chain(view.warnings).collect(),
        }),
        (_, base) => {
            let mut problems = view.problems;
            problems.extend(base.err().unwrap_or_default());
            Err(StartError::Problems(problems))
        }
    }
}

/// Makes the paths that templates can read absolute, as `kubesup run` does.
fn located(settings: &Settings) -> Settings {
    let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
    Settings {
        root: absolute(&settings.root),
        user_toml: settings.user_toml.as_ref().map(absolute),
        ..settings.clone()
    }
}

/// Applies the objects until every desired watch has synced, and returns the observed state.
pub(super) fn observe(mut fold: Fold, objects: &Objects) -> View {
    // Reading the leaders of binds is free for local manifests.
    fold.read_leaders(true);
    let mut seen = BTreeSet::new();
    loop {
        let wanted: BTreeSet<_> = fold.wanted().difference(&seen).cloned().collect();
        if wanted.is_empty() {
            return fold.view();
        }
        for observation in objects.observations(&wanted) {
            fold.apply(observation);
        }
        seen.extend(wanted);
    }
}
