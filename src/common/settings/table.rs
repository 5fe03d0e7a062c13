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
                "The package directory: default.toml, hooks/ and config/"
                { package: Option<PathBuf> = text().map(PathBuf::from) };
            ConfigFrom ["config-from" "DIR" Local Unset("/src/pkg")]
                "Takes default.toml, hooks/ and config/ from DIR instead of the package, for developing"
                { config_from: Option<PathBuf> = text().map(PathBuf::from) };
            Root ["root" "DIR" Local Is("/kubesup")]
                "Where rendered files go: DIR/svc/NAME/"
                + "In local mode $XDG_RUNTIME_DIR/kubesup, else ./.kubesup."
                { root: PathBuf = text().map(PathBuf::from).unwrap_or_default() };
            UserToml ["user-toml" "FILE" Local Unset("/config/user.toml")]
                "The configuration layer above the environment; else ROOT/user/NAME/config/user.toml"
                + "It is followed while kubesup runs, and may come and go."
                { user_toml: Option<PathBuf> = text().map(PathBuf::from) };
            Cache ["cache" "DIR" Local Unset("/kubesup/cache")]
                "Where what a start without the API server needs is kept; else ROOT/cache; none: nowhere"
                + "That is the Pod, the members, and the ConfigMaps and Secrets that the program has taken over. It helps where the \
                   directory outlives the container, as an emptyDir does."
                { cache: CacheSettings = cache() };
            OfflineAfter ["offline-after" "DURATION" Local Is("10s")]
                "How long a start waits for an API server that is slow before it begins with what was kept";
            CacheSecrets ["cache-secrets" "BOOL" Local Is("false")]
                "Secrets are kept on a disk too; else in memory alone, where the cache is on a tmpfs"
                + "An emptyDir with medium: Memory is one.";
            CacheMax ["cache-max" "SIZE" Local Is("32Mi")]
                "What is larger is not kept, such as 32Mi"
                + "Bytes, or with Ki, Mi, Gi.";
            ReconnectPeriod ["reconnect-period" "DURATION" Local Is("4s")]
                "How often an API server that refuses connections is looked for"
                + "The Pods find it spread over this time once it is back: 1s suits some hundred of them, 4s a thousand. Where one that \
                   is there fails, the pauses grow from 1s to 30s."
                { reconnect_period: Duration = positive() };
            ListenHttp ["listen-http" "ADDR" Local Is("[::]:9631")]
                "Where HTTP listens, such as 9631 or 127.0.0.1:9631; none disables it"
                + "[::]:9631, :9631 and 9631 are both address families, and IPv4 alone where there is no IPv6. In local mode \
                   127.0.0.1:9631."
                { listen_http: Option<Listen> = listen() };
            Key ["key" "FILE" Local Unset("/tls/tls.key")]
                "The private key for HTTPS, in PEM; needs --certs"
                { tls: Option<TlsFiles> = tls() };
            Certs ["certs" "FILE" Local Unset("/tls/tls.crt")]
                "The certificate chain for HTTPS, in PEM; needs --key";
            CaCerts ["ca-certs" "FILE" Local Unset("/tls/ca.crt")]
                "Only clients with a certificate of these authorities, in PEM; needs --key and --certs";
            Name ["name" "NAME" Pod Unset("web")]
                "The service's name"
                { name: String = word().unwrap_or_default() };
            Group ["group" "GROUP" Pod Is("default")]
                "The service's group"
                { group: String = word().unwrap_or_default() };
            Org ["org" "ORG" Pod Unset("acme")]
                "The organisation: the service group is NAME.GROUP@ORG then"
                { org: Option<String> = word() };
            Topology ["topology" "TOPOLOGY" Pod Is("standalone")]
                "standalone or leader"
                + "With leader one member of the group leads, by a Lease."
                { topology: Topology =
                    one_of(&[("standalone", Topology::Standalone), ("leader", Topology::Leader)]).unwrap_or(Topology::Standalone) };
            BindingMode ["binding-mode" "MODE" Pod Is("strict")]
                "strict or relaxed"
                + "With strict, binds that are not satisfied hold back the first start."
                { binding_mode: BindingMode =
                    one_of(&[("strict", BindingMode::Strict), ("relaxed", BindingMode::Relaxed)]).unwrap_or(BindingMode::Strict) };
            Bind ["bind" "BINDS" Pod Unset("db:postgres")]
                "Services that this one needs: NAME:[NAMESPACE/]SERVICE[.GROUP], and more after commas"
                { binds: Vec<Bind> = binds() };
            Service ["service" "SERVICE" Pod Unset("web")]
                "The Service whose EndpointSlices are the peers"
                + "Without one the group is the own Pod alone."
                { service: Option<String> = object_name() };
            Config ["config" "NAMES" Live Unset("web-config,web-local?")]
                "ConfigMaps that are the live configuration, lowest first; NAME? may be missing"
                { config: Vec<ObjectRef> = objects(Takes::Labels) };
            Secrets ["secrets" "NAMES" Live Unset("web-passwords")]
                "Secrets that are live configuration above the ConfigMaps, lowest first; NAME? may be missing"
                { secrets: Vec<ObjectRef> = objects(Takes::Names) };
            Hooks ["hooks" "NAMES" Live Unset("web-hooks")]
                "ConfigMaps whose keys are hooks"
                { hooks: Vec<ObjectRef> = objects(Takes::Names) };
            Templates ["templates" "NAMES" Live Unset("web-templates")]
                "ConfigMaps whose keys are files of config/; NAME=DIR puts them in a sub-directory"
                { templates: Vec<ObjectRef> = objects(Takes::Directories) };
            Files ["files" "NAMES" Live Unset("secret/web-tls")]
                "ConfigMaps, or Secrets as secret/NAME, whose keys are service files; NAME? may be missing"
                { files: Vec<FilesRef> = files() };
            Env ["env" "NAMES" Live Unset("web-env")]
                "ConfigMaps, or Secrets as secret/NAME, whose keys are environment variables; PREFIX_=NAME, VARIABLE=NAME/KEY"
                { env: Vec<EnvRef> = env() };
            FileModes ["file-modes" "PATH=MODE,…" Pod Unset("app.conf=0640,tls/*=0600")]
                "Modes of rendered files and service files, such as app.conf=0640,tls/*=0600"
                + "Else 0740 in config/ and 0640 in files/. A path is below one of the two, and * in it is any text without a slash; \
                   the last that fits counts."
                { file_modes: FileModes = parsed(FileModes::parse).unwrap_or_default() };
            Link ["link" "FILE=PATH,…" Pod Unset("app.conf=/etc/app/app.conf")]
                "Links from where the program looks for its files, such as app.conf=/etc/app/app.conf"
                + "Made before the start: a file below config/, or files/NAME for a service file, and an absolute path, whose \
                   directory has to be there."
                { links: Vec<Link> = links() };
            LinkReplace ["link-replace" "BOOL" Pod Is("false")]
                "true: such a link takes the place of a file that is there"
                { in_the_way: InTheWay = one_of(&[("true", InTheWay::Replaced), ("false", InTheWay::Kept)]).unwrap_or_default() };
            CheckTimeout ["check-timeout" "DURATION" Pod Is("60s")]
                "How long the check hook may take"
                + "A hook that takes longer than it may is killed."
                { check_timeout: Duration = positive() };
            HealthCheckInterval ["health-check-interval" "DURATION" Pod Is("30s")]
                "How often the health check runs"
                + "One that is not Ok is repeated after at most 30 s."
                { health_check_interval: Duration = positive() };
            HealthCheckTimeout ["health-check-timeout" "DURATION" Pod Is("60s")]
                "How long a health check may take"
                { health_check_timeout: Duration = positive() };
            Reconfigure ["reconfigure" "METHOD" Pod Unset("signal:HUP")]
                "What tells the program of a change, in place of the hook: signal:HUP, http://:PORT/PATH (a POST) or exec:COMMAND"
                + "A status from 200 to 299 is well; the exit codes of a command mean what those of the hook mean."
                { reconfigure: Option<Reconfigure> = parsed(Reconfigure::parse) };
            ReconfigureTimeout ["reconfigure-timeout" "DURATION" Pod Is("60s")]
                "How long the reconfigure hook, or what takes its place, may take"
                { reconfigure_timeout: Duration = positive() };
            FileUpdatedTimeout ["file-updated-timeout" "DURATION" Pod Is("60s")]
                "How long the file-updated hook may take"
                { file_updated_timeout: Duration = positive() };
            SuitabilityInterval ["suitability-interval" "DURATION" Pod Is("10s")]
                "How often the suitability hook runs"
                { suitability_interval: Duration = positive() };
            SuitabilityTimeout ["suitability-timeout" "DURATION" Pod Is("5s")]
                "How long the suitability hook may take"
                { suitability_timeout: Duration = positive() };
            PostStopTimeout ["post-stop-timeout" "DURATION" Pod Is("60s")]
                "How long the post-stop hook may take"
                { post_stop_timeout: Duration = positive() };
            ServiceMinBackoffPeriod ["service-min-backoff-period" "DURATION" Pod Is("1s")]
                "The first pause before a restart after a failure"
                { service_min_backoff_period: Duration = time() };
            ServiceMaxBackoffPeriod ["service-max-backoff-period" "DURATION" Pod Is("30s")]
                "The longest pause before a restart after a failure"
                + "Up to it the pauses grow, with chance in them."
                { service_max_backoff_period: Duration = time() };
            ServiceRestartCooldownPeriod ["service-restart-cooldown-period" "DURATION" Pod Is("300s")]
                "A run longer than this resets the backoff"
                { service_restart_cooldown_period: Duration = time() };
            RestartBudget ["restart-budget" "N/DURATION" Pod Is("5/5m")]
                "How many failures in which time end kubesup, such as 5/5m; or unlimited"
                + "It ends with the program's exit code, so that CrashLoopBackOff and alerts work."
                { restart_budget: Option<RestartBudget> = budget() };
            OnExit ["on-exit" "ACTION" Pod Is("restart")]
                "What the end of the main process means: restart or exit"
                + "With exit kubesup ends with its code, as a Job wants it."
                { on_exit: OnExit = one_of(&[("restart", OnExit::Restart), ("exit", OnExit::Exit)]).unwrap_or(OnExit::Restart) };
            ShutdownTimeout ["shutdown-timeout" "DURATION" Pod Unset("8s")]
                "How long the main process may take to stop; else what the grace period leaves"
                { shutdown_timeout: Option<Duration> = duration() };
            StopSignal ["stop-signal" "SIGNAL" Pod Unset("USR1")]
                "A signal that means stop, besides TERM, INT, QUIT and the Pod's own"
                { stop_signal: Option<i32> = signal() };
            RemapExit ["remap-exit" "CODE=CODE,…" Pod Unset("143")]
                "Exit codes of the program to end with as others, such as 143=0"
                + "A code alone becomes 0."
                { remap_exit: RemapExit = parsed(RemapExit::parse).unwrap_or_default() };
            SignalTo ["signal-to" "TARGET" Pod Unset("process")]
                "Who of the program gets signals: process, or group; else process for a command, group for a run hook"
                + "Docker, Kubernetes and tini signal the process, Habitat its group."
                { signal_to: Option<SignalTo> = one_of(&[("process", SignalTo::Process), ("group", SignalTo::Group)]) };
            RewriteSignal ["rewrite-signal" "SIGNAL=SIGNAL,…" Pod Unset("TERM=QUIT")]
                "Signals that the program gets as others, such as TERM=QUIT; none drops one"
                { rewrite_signal: RewriteSignals = parsed(RewriteSignals::parse).unwrap_or_default() };
            TerminationLog ["termination-log" "FILE" Local Unset("/dev/termination-log")]
                "Where the reason of the end is written, for kubectl describe pod; none: nowhere"
                + "The last lines of output are there too. Without this key /dev/termination-log, if it is there and can be written."
                { termination_log: TerminationLog = termination_log() };
            Once ["once" "BOOL" Local Is("false")]
                "Render, run, end with the program's exit code: for Jobs and init containers"
                + "Then on-exit is exit."
                { once: bool = yes() };
            Tty ["tty" "BOOL" Local Is("false")]
                "The program gets kubesup's terminal, and with it ctrl-C"
                + "For a container with tty: true; job control works too."
                { tty: bool = yes() };
            Output ["output" "MODE" Pod Is("pass")]
                "Where the program's output goes: pass (through kubesup) or inherit"
                + "Of what is passed kubesup keeps the last."
                { output: Output = one_of(&[("pass", Output::Pass), ("inherit", Output::Inherit)]).unwrap_or_default() };
            Stdin ["stdin" "MODE" Pod Unset("inherit")]
                "What the program reads: inherit (kubesup's own stdin) or null (nothing)"
                + "Without this key inherit with once and a command after --, and with output: inherit; else null. A terminal is for \
                   tty; hooks read nothing."
                { stdin: Option<Stdin> = one_of(&[("inherit", Stdin::Inherit), ("null", Stdin::Null)]) };
            LogFormat ["log-format" "FORMAT" Pod Is("plain")]
                "How lines are shown: plain (the program's byte for byte), habitat (prefixed lines) or json"
                + "In plain the lines of hooks have their name; in json each line is an object, kubesup's own too."
                { log_format: LogFormat =
                    one_of(&[("plain", LogFormat::Plain), ("habitat", LogFormat::Habitat), ("json", LogFormat::Json)]).unwrap_or_default() };
            User ["user" "USER[:GROUP]" Pod Unset("nobody")]
                "Who hooks and the program run as: names or numbers"
                + "Without this key whom the package names, and without that kubesup's own user."
                { user: Option<RunAs> = parsed(RunAs::parse) };
            HealthCheck ["health-check" "CHECK" Pod Unset("tcp://:5432")]
                "A check in place of the hook: http://:PORT/PATH, tcp://:PORT or exec:COMMAND"
                + "A status from 200 to 399 is well; the exit codes of a command mean what those of the hook mean."
                { health_check: Option<HealthCheck> = parsed(HealthCheck::parse) };
            HealthCheckThreshold ["health-check-threshold" "N" Pod Is("3")]
                "How many failures in a row count"
                + "So many make a check of the settings CRITICAL and, of the hook too, are a failure for on-health-failure."
                { health_check_threshold: u32 = parsed(count).unwrap_or(1) };
            HealthCheckStartDelay ["health-check-start-delay" "DURATION" Pod Is("0s")]
                "How long after its start the program is checked first"
                { health_check_start_delay: Duration = time() };
            OnHealthFailure ["on-health-failure" "ACTION" Pod Is("nothing")]
                "What failures in a row mean: nothing or restart"
                { on_health_failure: OnHealthFailure =
                    one_of(&[("nothing", OnHealthFailure::Nothing), ("restart", OnHealthFailure::Restart)]).unwrap_or_default() };
            PostRunTimeout ["post-run-timeout" "DURATION" Pod Unset("5m")]
                "How long the post-run hook may take; without it there is no limit"
                { post_run_timeout: Option<Duration> = duration() };
            InitTimeout ["init-timeout" "DURATION" Pod Unset("5m")]
                "How long the init and install hooks may take; without it there is no limit"
                { init_timeout: Option<Duration> = duration() };
            DrainLinger ["drain-linger" "DURATION" Pod Is("3s")]
                "How long the program serves on after its endpoints are gone, before it is stopped"
                + "By then kube-proxy and load balancers have followed."
                { drain_linger: Duration = time() };
            DrainMax ["drain-max" "DURATION" Pod Is("10s")]
                "How long a stop waits for the endpoints to go, lingering included; 0s: not at all"
                { drain_max: Duration = time() };
            LeaseDuration ["lease-duration" "DURATION" Pod Is("15s")]
                "A lead whose renewals nobody has seen for this long is vacant"
                + "It has to be longer than renew-deadline + demotion-timeout + margin. These times are the same for every member of a \
                   group."
                { lease: LeaseTimes = lease() };
            RenewDeadline ["renew-deadline" "DURATION" Pod Is("10s")]
                "A leader gives up when its last successful renewal is this long ago";
            RenewPeriod ["renew-period" "DURATION" Pod Is("5s")]
                "Between two renewals of a lead";
            RetryPeriod ["retry-period" "DURATION" Pod Is("2s")]
                "Between two tries of a renewal that failed; also how long one may take";
            DemotionTimeout ["demotion-timeout" "DURATION" Pod Is("3s")]
                "How long giving up a lead may take; then the program is killed";
            Margin ["margin" "DURATION" Pod Is("1s")]
                "What pauses, the kill and the drift of clocks may take within one lease";
            OnLostLease ["on-lost-lease" "ACTION" Pod Is("demote")]
                "What a lost lead means: demote the program, or kill it"
                + "With demote it is rendered without the lead, and killed only when that takes too long."
                { on_lost_lease: OnLost = one_of(&[("demote", OnLost::Demote), ("kill", OnLost::Kill)]).unwrap_or_default() };
            RoleLabel ["role-label" "BOOL" Pod Is("false")]
                "Keeps the own Pod's label kubesup.dev/role at leader or follower"
                + "So a Service can select the leader. Needs the right to patch Pods (manifests/role-label)."
                { role_label: RoleLabel = one_of(&[("true", RoleLabel::Kept), ("false", RoleLabel::Unkept)]).unwrap_or_default() };
            Events ["events" "BOOL" Pod Is("true")]
                "false: no Events are written on the own Pod, and none is tried"
                + "Without the right to them each start has one refused. While the Pod's annotations cannot be read, that is told all the \
                   same."
                { events: bool = yes() };
            SettleQuiet ["settle-quiet" "DURATION" Pod Is("50ms")]
                "Changes are coalesced until nothing changed for this long"
                { settle_quiet: Duration = time() };
            SettleMax ["settle-max" "DURATION" Pod Is("500ms")]
                "Changes are coalesced for at most this long"
                { settle_max: Duration = time() };
            SettleRevision ["settle-revision" "DURATION" Pod Is("60s")]
                "ConfigMaps and Secrets with different kubesup.dev/revision wait for each other for at most this long"
                { settle_revision: Duration = time() };
            Strict ["strict" "BOOL" Pod Is("false")]
                "true: a missing value in a template is an error"
                + "Habitat renders an empty string."
                { strict: bool = yes() };
        }
    };
}

pub(super) use table;
