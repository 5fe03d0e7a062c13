//! Loads the package and the manifests once, in the same way as `kubesup run`, for commands that only render or print.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use kubesup_check::{ExternalSecrets, with_external_secrets};
use kubesup_manifests::Objects;
use kubesup_render::package::Package;
use kubesup_render::package::problems::Problems;
use kubesup_render::template::undefined::UnknownValues;
use kubesup_settings::{Settings, resolve};
use kubesup_state::{ClusterState, ObservedState, PodIdentity, Store, WatchKey};

use super::container;
use crate::error::usage;
use crate::inputs::{self, PackageSource, layers, load_options, local_identity, package_directory};
use crate::{ProcessEnv, StartError};

/// The inputs of the first render.
pub(super) struct LocalInputs {
    pub(super) state: Arc<ClusterState>,
    /// The package with its local layers, before ConfigMap overlays.
    pub(super) base: Arc<Package>,
    pub(super) settings: Arc<Settings>,
    /// The values that Secrets outside the manifests may supply.
    pub(super) unknown: UnknownValues,
    pub(super) warnings: Vec<String>,
}

/// Loads all inputs, or returns all errors. `no_input_error` is used if neither a package nor manifests are given.
pub(super) fn gather(
    arguments: &inputs::Arguments,
    process_env: &ProcessEnv,
    no_input_error: &str,
) -> Result<LocalInputs, StartError> {
    let identity = local_identity(arguments, process_env);
    let given = load_options(arguments, process_env)?;
    let objects = if arguments.manifests.is_empty() {
        Ok(kubesup_manifests::synthetic_objects(&given.pod_filter))
    } else {
        kubesup_manifests::load(&given)
    };
    let objects = objects.map_err(|errors| {
        let lines = Problems::of(errors).into_lines();
        if given.files.all_exist() {
            StartError::Problems(lines)
        } else {
            StartError::Usage(lines)
        }
    })?;
    let mut environment = objects.environment(&identity);
    environment.extend(process_env.environment.clone());
    let keys = objects.missing_keys(&identity, &environment);
    // Omit the local mode defaults, so that the output matches a cluster and does not depend on the user.
    let layers = layers(arguments, process_env, None, &environment)?;
    let settings = resolve(&layers, None).map_err(usage)?;
    let directory = package_directory(&settings, arguments);
    let problem = match &settings.user_toml {
        _ if directory.is_none() && arguments.manifests.is_empty() => {
            Some(no_input_error.to_owned())
        }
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
    container::complete_package(
        &mut package,
        &objects,
        identity.container.clone(),
        &settings.root,
    );
    let identity = PodIdentity {
        pod_name: String::new(),
        ..identity
    };
    let store = || Store::new(identity.clone(), layers.clone());
    // The Pod's annotations name its Secrets.
    let of_pod = observe(store(), objects.clone()).settings;
    let settings = of_pod.unwrap_or_else(|| Arc::new(settings));
    let external = ExternalSecrets::of(&objects, &settings, &keys);
    if let Some(key) = keys.iter().find(|it| !external.names.contains(&it.secret)) {
        return Err(StartError::Problems(vec![key.to_string()]));
    }
    let observed = observe(store(), with_external_secrets(&objects, &settings));
    let mut problems = observed.problem_lines();
    let mut warnings = objects.warnings();
    warnings.extend(observed.warnings.into_iter().map(|warning| warning.message));
    warnings.extend(external.names.iter().map(|name| {
        format!("the manifests have no Secret {name}, so its values are missing; add it with -f")
    }));
    let settings = Arc::new(with_absolute_paths(&settings));
    let base = crate::package::apply_local_layers(
        &package.read(),
        &settings.name,
        environment,
        observed.pod.as_deref(),
        &kubesup_service::user_toml(&settings),
    );
    match (observed.state, base) {
        (Some(state), Ok(base)) => Ok(LocalInputs {
            state,
            base,
            settings,
            unknown: external.values,
            warnings,
        }),
        (_, base) => {
            problems.extend(base.err().unwrap_or_default().lines());
            Err(StartError::Problems(problems))
        }
    }
}

/// Makes the paths that templates can read absolute, as `kubesup run` does.
fn with_absolute_paths(settings: &Settings) -> Settings {
    let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
    Settings {
        root: absolute(&settings.root),
        user_toml: settings.user_toml.as_ref().map(absolute),
        ..settings.clone()
    }
}

/// Applies the objects until every desired watch has synced, and returns the observed state. All replicas of a
/// StatefulSet are members.
pub(super) fn observe(mut store: Store, mut objects: Objects) -> ObservedState {
    // Reading the leaders of binds and the replica count is free for local manifests.
    store.read_leaders(true);
    store.read_replicas(true);
    let mut synced = BTreeSet::new();
    loop {
        let pending: BTreeSet<_> = store
            .required_watches()
            .difference(&synced)
            .cloned()
            .collect();
        if pending.is_empty() {
            return store.observed_state();
        }
        for watch in &pending {
            if let WatchKey::EndpointSlices { service } = watch {
                objects.simulate_replicas(service);
            }
        }
        for update in objects.watch_updates(&pending) {
            store.apply(update);
        }
        synced.extend(pending);
    }
}
