//! Defines the table of all settings.
//!
//! The keys, flags, environment variables, annotations, defaults, `Settings` fields and `config/kubesup.yaml` are
//! generated from this table. To add a setting, add a row.

/// Passes the rows to a macro, in the order of the help output. A row has this format:
///
/// ```text
/// Key ["name" "VALUE" Scope Is("default") or Unset("example")]
///     "Summary for the help output"
///     + "Optional details for the settings file."
///     { field: Type = method(arguments) };
/// ```
///
/// `method` is a `Reader` method that takes the key before the other arguments. A row without a field is read as part
/// of the preceding field. After a change, run `KUBESUP_WRITE_DOCS=1 cargo test --lib settings_file` to regenerate the
/// settings file.
macro_rules! table {
    ($make:ident) => {
        $make! {
            Package ["package" "DIR" Local Unset("/pkg")]
                "Package directory that contains default.toml, hooks/ and config/"
                { package: Option<PathBuf> = text().map(PathBuf::from) };
            ConfigFrom ["config-from" "DIR" Local Unset("/src/pkg")]
                "Directory that overrides the package's default.toml, hooks/ and config/, for development"
                { config_from: Option<PathBuf> = text().map(PathBuf::from) };
            Root ["root" "DIR" Local Is("/kubesup")]
                "Root directory for runtime files. kubesup writes rendered files to DIR/svc/NAME/"
                + "In local mode, the default is $XDG_RUNTIME_DIR/kubesup, or ./.kubesup if that variable is not set."
                { root: PathBuf = text().map(PathBuf::from).unwrap_or_default() };
            UserToml ["user-toml" "FILE" Local Unset("/config/user.toml")]
                "TOML file with configuration values that override default.toml and environment variables \
                 [default: ROOT/user/NAME/config/user.toml]"
                + "kubesup watches the file, so you can create, edit or delete it at any time."
                { user_toml: Option<PathBuf> = text().map(PathBuf::from) };
            Cache ["cache" "DIR" Local Unset("/kubesup/cache")]
                "Cache directory for starting without the API server, or \"none\" to disable [default: ROOT/cache]"
                + "The cache contains the Pod, the members, and the ConfigMaps and Secrets that kubesup has \
                 written. Use a directory that survives container restarts, such as an emptyDir volume. \
                 Local mode has no cache."
                { cache: CacheSettings = cache() };
            CacheSecrets ["cache-secrets" "BOOL" Local Is("false")]
                "Allow writing Secrets to a disk. If false, the root and cache directories of a Pod must be on a tmpfs \
                 to contain a Secret"
                + "An emptyDir volume with medium: Memory is a tmpfs.";
            ListenHttp ["listen-http" "ADDR" Local Is("[::]:9631")]
                "Port or address for the HTTP API, such as 9631 or 127.0.0.1:9631, or \"none\" to disable"
                + "[::]:9631, :9631 and 9631 listen on IPv4 and IPv6, or only on IPv4 if IPv6 is unavailable. In \
                 local mode, the default is 127.0.0.1:9631."
                { listen_http: Option<Listen> = listen() };
            Key ["key" "FILE" Local Unset("/tls/tls.key")]
                "PEM file with the private key for HTTPS. Requires --certs"
                { tls: Option<TlsFiles> = tls() };
            Certs ["certs" "FILE" Local Unset("/tls/tls.crt")]
                "PEM file with the certificate chain for HTTPS. Requires --key";
            CaCerts ["ca-certs" "FILE" Local Unset("/tls/ca.crt")]
                "PEM file with CA certificates. If set, clients must present a certificate signed by one of \
                 these CAs. Requires --key and --certs";
            Name ["name" "NAME" Pod Unset("web")]
                "Name of the supervised program [default: the Pod's app.kubernetes.io/name label, then the \
                 name of the package, the Pod's owner or the Pod]"
                { name: String = name_segment().unwrap_or_default() };
            Group ["group" "GROUP" Pod Is("default")]
                "Group name. The service group is NAME.GROUP"
                { group: String = name_segment().unwrap_or_default() };
            Org ["org" "ORG" Pod Unset("acme")]
                "Habitat organization. If set, the service group is NAME.GROUP@ORG"
                { org: Option<String> = name_segment() };
            Topology ["topology" "TOPOLOGY" Pod Is("standalone")]
                "Group topology: \"standalone\" or \"leader\""
                + "With \"leader\", the members of the group use a Lease to elect a leader."
                { topology: Topology =
                    one_of(&[("standalone", Topology::Standalone), ("leader", Topology::Leader)]).unwrap_or(Topology::Standalone) };
            BindingMode ["binding-mode" "MODE" Pod Is("strict")]
                "Whether the first start waits for the Services in the bind setting: \
                 \"strict\" (wait) or \"relaxed\" (do not wait)"
                + "With \"strict\", each Service must exist. A bind in the package's BINDS file also needs a \
                 member that can serve."
                { binding_mode: BindingMode =
                    one_of(&[("strict", BindingMode::Strict), ("relaxed", BindingMode::Relaxed)]).unwrap_or(BindingMode::Strict) };
            Bind ["bind" "BINDS" Pod Unset("db:postgres")]
                "Services that the program depends on, as a comma-separated list of \
                 NAME:[NAMESPACE/]SERVICE[.GROUP][:address]"
                + "Templates read the endpoints of each Service from bind.NAME. With the suffix :address, they read \
                   the Service's own address instead, which suits a program that cannot reload."
                { binds: Vec<Bind> = binds() };
            Service ["service" "SERVICE" Pod Unset("web")]
                "Kubernetes Service whose endpoints are the members of the group [default: the Pod's spec.subdomain]"
                + "Without a Service, this Pod is the only member."
                { service: Option<String> = object_name() };
            MinMembers ["min-members" "COUNT" Pod Is("1")]
                "Number of members that the first start waits for: N, or \"majority\" or \"all\" of the StatefulSet's \
                 replicas"
                + "Members count whether or not they are ready, unless they are terminating. kubesup does not wait if \
                 another member is already serving. A StatefulSet needs podManagementPolicy: Parallel."
                { min_members: MinMembers = parsed(MinMembers::parse).unwrap_or(MinMembers::Count(1)) };
            ClusterDomain ["cluster-domain" "DOMAIN" Pod Is("cluster.local")]
                "DNS domain of the cluster, for the fqdn fields in templates"
                + "In a cluster, the default comes from the search list in /etc/resolv.conf."
                { cluster_domain: String = object_name().unwrap_or_default() };
            Config ["config" "NAMES" Live Unset("web-config,web-local?")]
                "ConfigMaps with configuration values, in order of increasing precedence. A trailing ? marks a \
                 ConfigMap as optional"
                { config: Vec<ObjectRef> = objects(AcceptedReferences::Names) };
            Secrets ["secrets" "NAMES" Live Unset("web-passwords")]
                "Secrets with configuration values, in order of increasing precedence. Secrets override \
                 ConfigMaps. A trailing ? marks a Secret as optional"
                { secrets: Vec<ObjectRef> = objects(AcceptedReferences::Names) };
            Hooks ["hooks" "NAMES" Live Unset("web-hooks")]
                "ConfigMaps whose keys add or replace hooks"
                { hooks: Vec<ObjectRef> = objects(AcceptedReferences::Names) };
            Templates ["templates" "NAMES" Live Unset("web-templates")]
                "ConfigMaps whose keys add or replace templates in config/. NAME=DIR puts the templates in a \
                 subdirectory"
                { templates: Vec<ObjectRef> = objects(AcceptedReferences::Directories) };
            Files ["files" "NAMES" Live Unset("secret/web-tls")]
                "ConfigMaps (NAME) or Secrets (secret/NAME) whose keys are written unchanged to files/. A trailing ? \
                 marks an object as optional, and NAME=DIR puts the files in a subdirectory"
                + "volume/NAME is the ConfigMap of the Pod's volume NAME. With NAME=* or NAME=DIR/*, two dots in a key \
                 stand for a slash."
                { files: Vec<FilesRef> = files() };
            Env ["env" "NAMES" Live Unset("web-env")]
                "ConfigMaps (NAME) or Secrets (secret/NAME) whose keys become environment variables. \
                 PREFIX_=NAME adds a prefix, and VARIABLE=NAME/KEY selects a single key"
                + "kubesup skips a value that is not text, and a key that is not printable ASCII or contains an equals \
                 sign."
                { env: Vec<EnvRef> = env() };
            FileModes ["file-modes" "PATH=MODE,…" Pod Unset("app.conf=0640,tls/*=0600")]
                "Permissions for rendered files and service files, such as app.conf=0640,tls/*=0600"
                + "A mode is from 0400 to 0777. Paths are relative to config/ or files/, and * matches any characters \
                 except a slash. The last matching pattern takes precedence."
                { file_modes: FileModes = parsed(FileModes::parse).unwrap_or_default() };
            Link ["link" "FILE=PATH,…" Pod Unset("app.conf=/etc/app/app.conf")]
                "Symbolic links to create at PATH that point to a rendered FILE, such as app.conf=/etc/app/app.conf"
                + "FILE is relative to config/, or is files/NAME for a service file. PATH must be absolute, and \
                 kubesup creates its missing directories. If FILE ends in a slash, PATH is a directory with a link \
                 for each file."
                { links: Vec<Link> = links() };
            LinkReplace ["link-replace" "BOOL" Pod Is("false")]
                "Replace an existing file at the path of a link"
                { on_link_conflict: OnConflict = one_of(&[("true", OnConflict::Replace), ("false", OnConflict::Keep)]).unwrap_or_default() };
            Check ["check" "COMMAND" Pod Unset("nginx -t")]
                "Command that validates changed files before the program loads them, instead of the check hook"
                + "kubesup writes the files, runs the command without a shell, and restores the previous files unless \
                 the exit status is 0. A new Pod has no previous files, so its program starts regardless of the \
                 result."
                { check: Option<Vec<String>> = parsed(command) };
            CheckTimeout ["check-timeout" "DURATION" Pod Is("60s")]
                "Timeout for the check hook, or for the command in the check setting"
                + "A check that times out rejects the change."
                { check_timeout: Duration = positive() };
            StabilityWindow ["stability-window" "DURATION" Pod Is("30s")]
                "Time that the program must stay healthy after a change before the change becomes stable"
                + "During this time, the health check runs every 2 seconds."
                { stability_window: Duration = positive() };
            StartTimeout ["start-timeout" "DURATION" Pod Is("60s")]
                "Time that a task waits for its configuration before kubesup exits with an error"
                + "A task is a Job, an ordinary init container, or a command that runs with once."
                { start_timeout: Duration = positive() };
            HealthCheckInterval ["health-check-interval" "DURATION" Pod Unset("30s")]
                "Interval between health checks [default: 10s, or 30s for the hook of a standalone topology]"
                + "kubesup repeats a failing check within 5 seconds. After a WARNING from the check, the next check \
                 runs within 30 seconds."
                { health_check_interval: Duration = health_check_time(30, 10) };
            HealthCheckTimeout ["health-check-timeout" "DURATION" Pod Unset("60s")]
                "Timeout for each health check [default: 5s, or 60s for the hook of a standalone topology]"
                { health_check_timeout: Duration = health_check_time(60, 5) };
            Reconfigure ["reconfigure" "METHOD" Pod Unset("signal:HUP")]
                "Method for reloading the program, instead of the reconfigure hook: signal:HUP, \
                 http[s]://:PORT/PATH (POST), exec:COMMAND, restart or none"
                + "A request succeeds with a 2xx response. A command succeeds with exit status 0, and requests a \
                 restart with status 3. With \"restart\", kubesup restarts the program for any change in config/ or \
                 files/. Use \"none\" for a program that watches its own files. Without this setting or a hook, a \
                 change restarts the program."
                { reconfigure: Option<Reconfigure> = parsed(Reconfigure::parse) };
            ReconfigureConfirm ["reconfigure-confirm" "EVIDENCE" Pod Unset("workers")]
                "Evidence that the program completed a reload: \"workers\" (it has a new worker process), \
                 line:REGEX (it prints a matching line) or output:TEXT (it prints the text)"
                + "Without this evidence within reconfigure-timeout, the reload fails. Works with the reconfigure \
                 hook, and with every reload method except restart. line: and output: imply output: pipe."
                { reconfigure_confirm: Option<Confirmation> = parsed(Confirmation::parse) };
            ReconfigureError ["reconfigure-error" "REGEX" Pod Unset("^ERROR: cannot reload")]
                "Pattern of the line with which the program reports that it refused a reload"
                + "A matching line fails the reload, also within 1 second after the reload has succeeded. Implies \
                 output: pipe."
                { reconfigure_error: Option<LinePattern> = parsed(error_pattern) };
            RestartIfChanged ["restart-if-changed" "RULES" Pod Unset("settings:port,user")]
                "Settings that the program reads only at startup, so that an edit of them restarts it: \
                 settings:NAME,…, or none"
                + "Each line is one rule. The other rules are text:REGEX, always:REGEX, ignore:REGEX, section:REGEX and \
                 files:GLOB,…."
                { restart_if_changed: Option<RestartRules> = parsed(restart_rules) };
            ReconfigureCredentials ["reconfigure-credentials" "FILE" Pod Unset("files/token")]
                "Credentials for the HTTP request of the reconfigure setting: files/NAME for a service file, or an \
                 absolute path"
                + "The file contains USER:PASSWORD for basic authentication, or a bearer token. kubesup reads the \
                 file for each request."
                { reconfigure_credentials: Option<Credentials> = parsed(Credentials::parse) };
            Watch ["watch" "PATH,…" Pod Unset("/etc/app,/etc/tls")]
                "Files and directories, such as mounted ConfigMaps and Secrets, whose changes reconfigure the program"
                + "Each path must be absolute. A change has the same effect as a change in config/, but kubesup \
                 cannot roll the change back, and only the check setting can validate it."
                { watch: Vec<PathBuf> = watched_paths() };
            ReconfigureTimeout ["reconfigure-timeout" "DURATION" Pod Is("60s")]
                "Timeout for the reconfigure and file-updated hooks or the method in the reconfigure setting, \
                 including the confirmation"
                { reconfigure_timeout: Duration = positive() };
            SuitabilityInterval ["suitability-interval" "DURATION" Pod Is("10s")]
                "Interval between runs of the suitability hook"
                { suitability_interval: Duration = positive() };
            SuitabilityTimeout ["suitability-timeout" "DURATION" Pod Is("5s")]
                "Timeout for the suitability hook"
                { suitability_timeout: Duration = positive() };
            PostStopTimeout ["post-stop-timeout" "DURATION" Pod Is("60s")]
                "Timeout for the post-stop hook"
                { post_stop_timeout: Duration = positive() };
            ServiceMinBackoffPeriod ["service-min-backoff-period" "DURATION" Pod Is("1s")]
                "Initial backoff before restarting a failed program"
                { service_min_backoff_period: Duration = duration_or_zero() };
            ServiceMaxBackoffPeriod ["service-max-backoff-period" "DURATION" Pod Is("30s")]
                "Maximum backoff before restarting a failed program"
                + "The delay grows with jitter up to this value."
                { service_max_backoff_period: Duration = duration_or_zero() };
            ServiceRestartCooldownPeriod ["service-restart-cooldown-period" "DURATION" Pod Is("300s")]
                "Time that the program must run before the restart backoff resets"
                { service_restart_cooldown_period: Duration = duration_or_zero() };
            RestartBudget ["restart-budget" "N/DURATION" Pod Is("5/5m")]
                "Exit after N program failures within DURATION, or \"unlimited\""
                + "kubesup exits with the program's exit status, so that Kubernetes reports CrashLoopBackOff and \
                 your alerts fire."
                { restart_budget: Option<RestartBudget> = budget() };
            OnExit ["on-exit" "ACTION" Pod Is("restart")]
                "Action when the main process exits: \"restart\", \"restart-until-healthy\" or \"exit\""
                + "With \"restart\", kubesup restarts the program, even after exit status 0. With \"exit\", kubesup \
                 exits with the status of the program. That is the default in a Job or an ordinary init container. \
                 With \"restart-until-healthy\", kubesup exits only if the program has been healthy, so that \
                 Kubernetes counts each crash."
                { on_exit: OnExit =
                    one_of(&[("restart", OnExit::Restart), ("restart-until-healthy", OnExit::RestartUntilHealthy), ("exit", OnExit::Exit)]).unwrap_or(OnExit::Restart) };
            ShutdownTimeout ["shutdown-timeout" "DURATION" Pod Unset("8s")]
                "Time to wait for the main process to stop before sending SIGKILL [default: the package's \
                 shutdown timeout, or the rest of the Pod's grace period]"
                { shutdown_timeout: Option<Duration> = duration() };
            StopSignal ["stop-signal" "SIGNAL" Pod Unset("USR1")]
                "Signal that stops the program, such as the image's STOPSIGNAL [default: the container's \
                 stopSignal, or TERM]"
                + "kubesup sends this signal when it restarts or stops the program on its own. If kubesup receives \
                 this signal, it shuts down, as it does for SIGTERM, SIGINT, SIGQUIT and the container's stopSignal."
                { stop_signal: Option<i32> = signal() };
            RemapExit ["remap-exit" "CODE=CODE,…" Pod Unset("143")]
                "Map the program's exit codes to other exit codes, such as 143=0"
                + "A code without =CODE maps to 0."
                { remap_exit: RemapExit = parsed(RemapExit::parse).unwrap_or_default() };
            SignalTarget ["signal-target" "TARGET" Pod Unset("process")]
                "Target of signals sent to the program: \"process\" or \"group\" (its process group) [default: \
                 process for a command, group for a run hook]"
                + "Docker, Kubernetes and tini signal the process. Habitat signals the process group."
                { signal_target: Option<SignalTarget> = one_of(&[("process", SignalTarget::Process), ("group", SignalTarget::Group)]) };
            RewriteSignal ["rewrite-signal" "SIGNAL=SIGNAL,…" Pod Unset("TERM=QUIT")]
                "Replace signals before they reach the program, such as TERM=QUIT. SIGNAL=none drops a signal"
                { rewrite_signal: RewriteSignals = parsed(RewriteSignals::parse).unwrap_or_default() };
            TerminationLog ["termination-log" "FILE" Local Unset("/dev/termination-log")]
                "File for the termination message that kubectl describe pod shows, or \"none\" to disable \
                 [default: /dev/termination-log]"
                + "The message contains the reason for the exit, but no output of the program. kubesup uses the \
                 default file only if it exists and is writable."
                { termination_log: TerminationLog = termination_log() };
            Once ["once" "BOOL" Local Is("false")]
                "Render the files, run the program once and exit with its status. Use for Jobs and init containers"
                + "Implies on-exit: exit."
                { once: bool = boolean() };
            Tty ["tty" "BOOL" Local Is("false")]
                "Attach the program to kubesup's terminal, so that it receives Ctrl-C"
                + "Use in a container with tty: true. Job control is supported."
                { tty: bool = boolean() };
            Output ["output" "MODE" Pod Is("pipe")]
                "Handling of the program's output: \"pipe\" (forward through kubesup) or \"inherit\" (write \
                 directly to kubesup's stdout and stderr)"
                + "With \"pipe\", kubesup retains the last lines of output."
                { output: Output = one_of(&[("pipe", Output::Pipe), ("inherit", Output::Inherit)]).unwrap_or_default() };
            LogFormat ["log-format" "FORMAT" Pod Is("plain")]
                "Output format: \"plain\" (program output unmodified), \"habitat\" (prefixed lines) or \"json\""
                + "With \"plain\", hook output is prefixed with the hook's name. With \"json\", every line is a \
                 JSON object, including kubesup's own logs."
                { log_format: LogFormat =
                    one_of(&[("plain", LogFormat::Plain), ("habitat", LogFormat::Habitat), ("json", LogFormat::Json)]).unwrap_or_default() };
            User ["user" "USER[:GROUP]" Pod Unset("nobody")]
                "User and optional group that run the program and its hooks, as names or numeric IDs \
                 [default: the user that the package specifies, or the user that runs kubesup]"
                { user: Option<RunAs> = parsed(RunAs::parse) };
            HealthCheck ["health-check" "CHECK" Pod Unset("tcp://:5432")]
                "Health check to use instead of the health-check hook: http[s]://:PORT/PATH, tcp://:PORT, \
                 udp://:PORT or exec:COMMAND"
                + "The host defaults to localhost. It can be an IP address, or pod-ip for the Pod's own address, but \
                 not a DNS name. A request succeeds with a status from 200 to 399, and a command with exit status 0. \
                 Like the kubelet, kubesup follows redirects on the same host, and does not verify certificates. A \
                 UDP check sends an empty datagram, and fails only if the port is closed."
                { health_check: Option<HealthCheck> = parsed(HealthCheck::parse) };
            HealthCheckThreshold ["health-check-threshold" "N" Pod Is("3")]
                "Number of consecutive failed health checks that ends leadership and triggers the on-health-failure action"
                + "With the health-check setting, the Pod also becomes unready at this number. A single failure never \
                 ends leadership, even with a threshold of 1."
                { health_check_threshold: u32 = parsed(count).unwrap_or(1) };
            HealthCheckStartDelay ["health-check-start-delay" "DURATION" Pod Is("0s")]
                "Delay between the start of the program and the first health check"
                { health_check_start_delay: Duration = duration_or_zero() };
            OnHealthFailure ["on-health-failure" "ACTION" Pod Is("ignore")]
                "Action when a previously healthy program fails its checks for 30s: \"ignore\" or \"restart\""
                + "The failures must also reach health-check-threshold. They do not count while the group waits for a \
                 leader. The restart counts toward restart-budget."
                { on_health_failure: OnHealthFailure =
                    one_of(&[("ignore", OnHealthFailure::Ignore), ("restart", OnHealthFailure::Restart)]).unwrap_or_default() };
            DrainDelay ["drain-delay" "DURATION" Pod Is("3s")]
                "Time to keep the program running after the Pod is removed from the Service's endpoints, before a \
                 shutdown or a planned restart"
                + "The delay gives kube-proxy and load balancers time to stop sending traffic."
                { drain_delay: Duration = duration_or_zero() };
            DrainTimeout ["drain-timeout" "DURATION" Pod Unset("10s")]
                "Maximum time that a drain waits for endpoint removal, including the drain delay. 0s disables \
                 draining [default: 10s, or longer if a planned restart must wait for the readiness probe]"
                { drain_timeout: Option<Duration> = duration() };
            LeaseDuration ["lease-duration" "DURATION" Pod Is("15s")]
                "Time without an observed renewal after which the Lease expires"
                + "A higher value tolerates a longer API server outage, but delays a failover. The value must be at \
                 least 3 seconds more than demotion-timeout, and at most 5m. Use the same value for all members of a \
                 group."
                { lease: LeaseTimes = lease() };
            DemotionTimeout ["demotion-timeout" "DURATION" Pod Is("3s")]
                "Time allowed for reconfiguring the leader as a follower before kubesup kills the program"
                + "A planned stop of a healthy leader has its normal timeout instead, as long as the Lease is renewed.";
            RoleLabel ["role-label" "BOOL" Pod Is("false")]
                "Set this Pod's kubesup.dev/role label to \"leader\" or \"follower\""
                + "A Service can use the label to select the leader. Requires permission to patch Pods (see \
                 manifests/components/role-label)."
                { role_label: RoleLabel = one_of(&[("true", RoleLabel::Managed), ("false", RoleLabel::Unmanaged)]).unwrap_or_default() };
            Events ["events" "BOOL" Pod Is("true")]
                "Record Kubernetes Events on this Pod"
                + "Set to false if the Pod has no permission to create Events, to avoid a rejected request at each \
                 startup. The annotation takes effect only after kubesup has read the Pod."
                { events: bool = boolean() };
            Debounce ["debounce" "DURATION" Pod Is("50ms")]
                "Time to wait for further changes before applying a change"
                + "Continuous changes delay the first change by at most ten times this value."
                { debounce: Duration = duration_or_zero() };
            Rollout ["rollout" "STRATEGY" Pod Unset("canary")]
                "How the members of a group apply a ConfigMap edit: \"parallel\" (all together) or \"canary\" \
                 (one canary first, with automatic rollback) [default: canary if the Pod can use its rollout state, \
                 otherwise parallel]"
                + "\"canary\" requires a Service, and permission to list, watch and patch the rollout state, which is \
                 the ConfigMap kubesup.SERVICE.GROUP.rollout (see kubesup rbac). kubesup chooses the default when \
                 the container starts. There is no canary without a cluster, or in a Job or an ordinary init \
                 container."
                { rollout: RolloutMode =
                    one_of(&[("parallel", RolloutMode::Parallel), ("canary", RolloutMode::Canary)]).unwrap_or_default() };
            RolloutMaxUnavailable ["rollout-max-unavailable" "N" Pod Is("25%")]
                "Maximum number or percentage of members that can apply an edit, load a Secret or restart together in a rollout"
                + "A percentage is rounded down, to a minimum of one member. Use the same rollout settings for all \
                 members of a group."
                { rollout_max_unavailable: MaxUnavailable = parsed(max_unavailable).unwrap_or(MaxUnavailable::Count(1)) };
            RolloutTimeout ["rollout-timeout" "DURATION" Pod Is("5m")]
                "Time that a member can take to become healthy with a new revision before the rollout fails"
                + "In a restart, this time begins when the previous program has exited."
                { rollout_timeout: Duration = positive() };
            Strict ["strict" "BOOL" Pod Is("false")]
                "Treat undefined values in templates as errors"
                + "Without this setting, kubesup rejects an edit that introduces an undefined cfg value, and renders \
                 any other undefined value as an empty string."
                { strict: bool = boolean() };
        }
    };
}

pub(super) use table;
