//! Assembles the components of `kubesup run` and spawns their tasks. If a task exits unexpectedly, kubesup shuts down.

mod cluster_domain;
mod directory;
mod gateway;
mod hosts;
mod install;
mod port;
mod source;
mod tasks;
mod termination_message;
mod token;

use std::path::Path;

pub use install::install;
use kubesup_cli::error::usage;
use kubesup_cli::inputs::{PackageSource, layers, package_directory, settings_path};
use kubesup_cli::{Arguments, ProcessEnv, StartError};
use kubesup_manifests::Piped;
use kubesup_os::log;
use kubesup_os::metrics::Metrics;
use kubesup_os::process::{self, Processes, Signals};
use kubesup_service::{DrainMode, ElectionMode, ServiceParams};
use kubesup_settings::cache::Secrets;
use kubesup_settings::{Settings, resolve};
use kubesup_state::Store;
use kubesup_supervisor::cache_dir::Cache;
use kubesup_supervisor::{Dependencies, Handle, Host};
use port::Port;
use rustix::process::DumpableBehavior;
use source::{StateSource, WatchStart};
use tasks::Tasks;
pub use termination_message::{variable_name, write as write_termination_message};
use tokio_util::sync::CancellationToken;
use tracing::warn;

/// Prepares the process, supervises the service, and returns the exit code.
pub fn run(arguments: Arguments, directory: Option<&Path>) -> Result<i32, StartError> {
    let unavailable = |action: &str, error: std::io::Error| {
        StartError::Unavailable(format!("cannot {action}: {error}"))
    };
    let piped = piped(&arguments, directory)?;
    process::close_inherited();
    process::prepare().map_err(|error| unavailable("prepare the process", error))?;
    let process_env = ProcessEnv {
        piped,
        ..ProcessEnv::read()
    };
    // Hiding the process also closes `/proc/1/fd`, through which some programs and hooks write to the container's log.
    // It is therefore done only for a secret that a program with the same user cannot read anyway.
    if process_env.token.as_ref().is_some_and(|it| !it.is_empty()) {
        rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)
            .map_err(|error| unavailable("make the process non-dumpable", error.into()))?;
    }
    process_env.start_log(log::WriteMode::Queued)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(1)
        .build()
        .map_err(|error| unavailable("start the runtime", error))?;
    let code = runtime.block_on(supervise(arguments, process_env, directory));
    // Remaining tasks must not delay the exit.
    runtime.shutdown_background();
    code
}

/// Reads piped manifests. Call this function before `run` closes inherited file descriptors.
fn piped(arguments: &Arguments, directory: Option<&Path>) -> Result<Piped, StartError> {
    let arguments = directory::resolve_arguments(arguments.clone(), directory);
    Piped::read(&arguments.manifests).map_err(|error| StartError::Usage(vec![error.to_string()]))
}

/// Supervises the service until it exits, and returns kubesup's exit code.
///
/// Requires a current-thread runtime, because the thread that spawns processes must also reap them.
async fn supervise(
    arguments: Arguments,
    process_env: ProcessEnv,
    directory: Option<&Path>,
) -> Result<i32, StartError> {
    // Install signal handlers first, because PID 1 has no default action for `SIGTERM`.
    let signals = Signals::open().map_err(|error| {
        StartError::Unavailable(format!("cannot install signal handlers: {error}"))
    })?;
    let arguments = directory::resolve_arguments(arguments, directory);
    let mut source = StateSource::of(&arguments, &process_env)?;
    let exposure = token::hide(&mut source)?;
    let variables = source.environment(&process_env.environment)?;
    let local = source.local_layer(&process_env.environment);
    let mut layers = layers(&arguments, &process_env, local, &variables)?;
    let is_cluster = source.is_cluster();
    if is_cluster {
        // The detected domain overrides only the built-in default.
        layers.below_pod.splice(1..1, cluster_domain::layer());
    }
    directory::resolve_paths(&mut layers, directory);
    let settings = resolve(&layers, None).map_err(usage)?;
    let directory = directory::change_to_root(directory);
    let host = prepare_host(&arguments, &settings);

    let mut tasks = Tasks::new(CancellationToken::new());
    let pod_ip = variables.get("POD_IP").and_then(|ip| ip.parse().ok());
    let store = Store::new(source.identity(), layers)
        .with_addresses(hosts::pod_ips(pod_ip))
        .with_warning(exposure);
    let metrics = Metrics::new();
    let (supervisor, channels) = Handle::new(store.watches().clone(), metrics.clone());
    let open = |listen| Port::open(&listen, &source);
    let http = settings.listen_http.map(open).transpose()?;
    let address = http.as_ref().and_then(Port::address);
    let gateway = gateway::GatewaySources::new(supervisor.snapshots_rx.clone(), metrics, &source);
    serve_control_socket(
        &settings.root,
        gateway.clone().local(),
        &supervisor,
        &mut tasks,
    );
    if let Some(port) = http {
        let gateway = gateway.open(&process_env, &source, &settings)?;
        let shutdown = tasks.shutdown.clone();
        tasks.spawn("http", port.serve(gateway, shutdown));
        // Start serving before building the client, which may block on file reads.
        tokio::task::yield_now().await;
    }

    let mut environment = source.container_environment();
    environment.retain(|(name, _)| name != kubesup_settings::keys::TOKEN_VARIABLE);
    let package = PackageSource {
        directory: package_directory(&settings, &arguments),
        config_from: settings.config_from.clone(),
        command: arguments.command,
        environment: variables.clone(),
        ..PackageSource::default()
    };
    let mut input_paths = [source.paths(), package.directories()].concat();
    input_paths.extend(arguments.kubeconfig);
    let settings_file = settings_path(arguments.settings_file, &process_env);
    input_paths.extend(settings_file.map(|path| directory.clone().unwrap_or_default().join(path)));
    let cache = if is_cluster {
        Cache::of(&settings.cache)
    } else {
        None
    };
    let watch_start = if settings.once {
        WatchStart::Deferred
    } else {
        WatchStart::Immediate
    };
    let mut base_rx = source
        .start(&mut tasks, package, supervisor, watch_start, &settings)
        .await?;
    let base = base_rx.borrow_and_update().clone();

    let service = kubesup_supervisor::run(
        channels,
        Dependencies {
            secrets: secret_storage(&settings, &host, is_cluster),
            cache,
            pod_ip,
            params: ServiceParams {
                store,
                settings,
                base,
                variables,
                http: address,
                drains: if is_cluster {
                    DrainMode::Yes
                } else {
                    DrainMode::No
                },
                election_mode: if is_cluster {
                    ElectionMode::Group { nonce: nonce() }
                } else {
                    ElectionMode::Standalone
                },
            },
            base_rx,
            processes: Processes::new(),
            signals,
            environment,
            directory,
            input_paths,
            host,
            shutdown: tasks.shutdown.clone(),
        },
    );
    Ok(Box::pin(tasks.run_service(service)).await)
}

/// Detects the host. In a container, also creates the parents of the service directory, which a program must be able to
/// enter after it drops privileges.
fn prepare_host(arguments: &Arguments, settings: &Settings) -> Host {
    if !arguments.manifests.is_empty() || arguments.kubeconfig.is_some() {
        return Host::Workstation {
            links: settings.links.clone(),
            on_conflict: settings.on_link_conflict,
        };
    }
    // The first write reports any error.
    let _ = kubesup_os::files::create_public_directory(&settings.root.join("svc"));
    Host::Container
}

/// Returns where the content of a Secret may be written. Only the Pod's spec shows which values come from Secrets, and a
/// workstation has no volumes, so the restriction needs both a cluster and a container.
fn secret_storage(settings: &Settings, host: &Host, is_cluster: bool) -> Secrets {
    if is_cluster && *host == Host::Container {
        settings.cache.secrets
    } else {
        Secrets::Anywhere
    }
}

/// Returns a random value that identifies this kubesup process.
fn nonce() -> String {
    format!("{:016x}", fastrand::u64(..))
}

/// Serves the control socket for commands such as `kubesup status`. Supervision continues if the socket cannot be
/// created.
fn serve_control_socket(
    root: &Path,
    gateway: kubesup_http::Gateway,
    supervisor: &Handle,
    tasks: &mut Tasks,
) {
    match kubesup_http::control_socket::bind(root) {
        Ok(socket) => {
            let shutdown = tasks.shutdown.clone();
            let serving = kubesup_http::serve_control_socket(
                socket,
                gateway,
                supervisor.control_tx.clone(),
                shutdown,
            );
            tasks.spawn("socket", serving);
        }
        Err(error) => warn!(
            root = %root.display(), %error,
            "cannot create the control socket, so commands such as kubesup status will not work; mount a \
             writable volume at the root directory or change --root"
        ),
    }
}
