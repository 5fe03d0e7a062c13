# kubesup settings and their default values. Settings without a default are commented out and show an example.
# The file is a flat mapping. Durations require a unit: 500ms, 30s, 5m or 1h.
#
# Unless noted otherwise, you can also set each key with a flag (--group blue), an environment variable
# (KUBESUP_GROUP=blue) or a Pod annotation (kubesup.dev/group: blue), and kubesup reads the value only at startup.
# In order of increasing precedence: defaults, the --config file, the Pod, environment variables, flags.
#
# Generated from the settings table by `KUBESUP_WRITE_DOCS=1 cargo test settings_file`.

# Package directory that contains default.toml, hooks/ and config/. Not available as an annotation.
# package: /pkg

# Directory that overrides the package's default.toml, hooks/ and config/, for development. Not available as an
# annotation.
# config-from: /src/pkg

# Root directory for runtime files. kubesup writes rendered files to DIR/svc/NAME/. In local mode, the default is
# $XDG_RUNTIME_DIR/kubesup, or ./.kubesup if that variable is not set. Not available as an annotation.
root: /kubesup

# TOML file with configuration values that override default.toml and environment variables [default:
# ROOT/user/NAME/config/user.toml]. kubesup watches the file, so you can create, edit or delete it at any time. Not
# available as an annotation.
# user-toml: /config/user.toml

# Cache directory for starting without the API server, or "none" to disable [default: ROOT/cache]. The cache contains
# the Pod, the members, and the ConfigMaps and Secrets that kubesup has written. Use a directory that survives container
# restarts, such as an emptyDir volume. Local mode has no cache. Not available as an annotation.
# cache: /kubesup/cache

# Allow writing Secrets to a disk. If false, the root and cache directories of a Pod must be on a tmpfs to contain a
# Secret. An emptyDir volume with medium: Memory is a tmpfs. Not available as an annotation.
cache-secrets: false

# Port or address for the HTTP API, such as 9631 or 127.0.0.1:9631, or "none" to disable. [::]:9631, :9631 and 9631
# listen on IPv4 and IPv6, or only on IPv4 if IPv6 is unavailable. In local mode, the default is 127.0.0.1:9631. Not
# available as an annotation.
listen-http: "[::]:9631"

# PEM file with the private key for HTTPS. Requires --certs. Not available as an annotation.
# key: /tls/tls.key

# PEM file with the certificate chain for HTTPS. Requires --key. Not available as an annotation.
# certs: /tls/tls.crt

# PEM file with CA certificates. If set, clients must present a certificate signed by one of these CAs. Requires --key
# and --certs. Not available as an annotation.
# ca-certs: /tls/ca.crt

# Name of the supervised program [default: the Pod's app.kubernetes.io/name label, then the name of the package, the
# Pod's owner or the Pod].
# name: web

# Group name. The service group is NAME.GROUP.
group: default

# Habitat organization. If set, the service group is NAME.GROUP@ORG.
# org: acme

# Group topology: "standalone" or "leader". With "leader", the members of the group use a Lease to elect a leader.
topology: standalone

# Whether the first start waits for the Services in the bind setting: "strict" (wait) or "relaxed" (do not wait). With
# "strict", each Service must exist. A bind in the package's BINDS file also needs a member that can serve.
binding-mode: strict

# Services that the program depends on, as a comma-separated list of NAME:[NAMESPACE/]SERVICE[.GROUP][:address].
# Templates read the endpoints of each Service from bind.NAME. With the suffix :address, they read the Service's own
# address instead, which suits a program that cannot reload.
# bind: db:postgres

# Kubernetes Service whose endpoints are the members of the group [default: the Pod's spec.subdomain]. Without a
# Service, this Pod is the only member.
# service: web

# Number of members that the first start waits for: N, or "majority" or "all" of the StatefulSet's replicas. Members
# count whether or not they are ready, unless they are terminating. kubesup does not wait if another member is already
# serving. A StatefulSet needs podManagementPolicy: Parallel.
min-members: 1

# DNS domain of the cluster, for the fqdn fields in templates. In a cluster, the default comes from the search list in
# /etc/resolv.conf.
cluster-domain: cluster.local

# ConfigMaps with configuration values, in order of increasing precedence. A trailing ? marks a ConfigMap as optional.
# Not available as a flag or environment variable. Changes to the annotation apply while kubesup runs.
# config: web-config,web-local?

# Secrets with configuration values, in order of increasing precedence. Secrets override ConfigMaps. A trailing ? marks
# a Secret as optional. Not available as a flag or environment variable. Changes to the annotation apply while kubesup
# runs.
# secrets: web-passwords

# ConfigMaps whose keys add or replace hooks. Not available as a flag or environment variable. Changes to the annotation
# apply while kubesup runs.
# hooks: web-hooks

# ConfigMaps whose keys add or replace templates in config/. NAME=DIR puts the templates in a subdirectory. Not
# available as a flag or environment variable. Changes to the annotation apply while kubesup runs.
# templates: web-templates

# ConfigMaps (NAME) or Secrets (secret/NAME) whose keys are written unchanged to files/. A trailing ? marks an object as
# optional, and NAME=DIR puts the files in a subdirectory. volume/NAME is the ConfigMap of the Pod's volume NAME. With
# NAME=* or NAME=DIR/*, two dots in a key stand for a slash. Not available as a flag or environment variable. Changes to
# the annotation apply while kubesup runs.
# files: secret/web-tls

# ConfigMaps (NAME) or Secrets (secret/NAME) whose keys become environment variables. PREFIX_=NAME adds a prefix, and
# VARIABLE=NAME/KEY selects a single key. kubesup skips a value that is not text, and a key that is not printable ASCII
# or contains an equals sign. Not available as a flag or environment variable. Changes to the annotation apply while
# kubesup runs.
# env: web-env

# Permissions for rendered files and service files, such as app.conf=0640,tls/*=0600. A mode is from 0400 to 0777. Paths
# are relative to config/ or files/, and * matches any characters except a slash. The last matching pattern takes
# precedence.
# file-modes: app.conf=0640,tls/*=0600

# Symbolic links to create at PATH that point to a rendered FILE, such as app.conf=/etc/app/app.conf. FILE is relative
# to config/, or is files/NAME for a service file. PATH must be absolute, and kubesup creates its missing directories.
# If FILE ends in a slash, PATH is a directory with a link for each file.
# link: app.conf=/etc/app/app.conf

# Replace an existing file at the path of a link.
link-replace: false

# Command that validates changed files before the program loads them, instead of the check hook. kubesup writes the
# files, runs the command without a shell, and restores the previous files unless the exit status is 0. A new Pod has no
# previous files, so its program starts regardless of the result.
# check: nginx -t

# Timeout for the check hook, or for the command in the check setting. A check that times out rejects the change.
check-timeout: 60s

# Time that the program must stay healthy after a change before the change becomes stable. During this time, the health
# check runs every 2 seconds.
stability-window: 30s

# Time that a task waits for its configuration before kubesup exits with an error. A task is a Job, an ordinary init
# container, or a command that runs with once.
start-timeout: 60s

# Interval between health checks [default: 10s, or 30s for the hook of a standalone topology]. kubesup repeats a failing
# check within 5 seconds. After a WARNING from the check, the next check runs within 30 seconds.
# health-check-interval: 30s

# Timeout for each health check [default: 5s, or 60s for the hook of a standalone topology].
# health-check-timeout: 60s

# Method for reloading the program, instead of the reconfigure hook: signal:HUP, http[s]://:PORT/PATH (POST),
# exec:COMMAND, restart or none. A request succeeds with a 2xx response. A command succeeds with exit status 0, and
# requests a restart with status 3. With "restart", kubesup restarts the program for any change in config/ or files/.
# Use "none" for a program that watches its own files. Without this setting or a hook, a change restarts the program.
# reconfigure: signal:HUP

# Evidence that the program completed a reload: "workers" (it has a new worker process), line:REGEX (it prints a
# matching line) or output:TEXT (it prints the text). Without this evidence within reconfigure-timeout, the reload
# fails. Works with the reconfigure hook, and with every reload method except restart. line: and output: imply output:
# pipe.
# reconfigure-confirm: workers

# Pattern of the line with which the program reports that it refused a reload. A matching line fails the reload, also
# within 1 second after the reload has succeeded. Implies output: pipe.
# reconfigure-error: ^ERROR: cannot reload

# Settings that the program reads only at startup, so that an edit of them restarts it: settings:NAME,…, or none. Each
# line is one rule. The other rules are text:REGEX, always:REGEX, ignore:REGEX, section:REGEX and files:GLOB,….
# restart-if-changed: settings:port,user

# Credentials for the HTTP request of the reconfigure setting: files/NAME for a service file, or an absolute path. The
# file contains USER:PASSWORD for basic authentication, or a bearer token. kubesup reads the file for each request.
# reconfigure-credentials: files/token

# Files and directories, such as mounted ConfigMaps and Secrets, whose changes reconfigure the program. Each path must
# be absolute. A change has the same effect as a change in config/, but kubesup cannot roll the change back, and only
# the check setting can validate it.
# watch: /etc/app,/etc/tls

# Timeout for the reconfigure and file-updated hooks or the method in the reconfigure setting, including the
# confirmation.
reconfigure-timeout: 60s

# Interval between runs of the suitability hook.
suitability-interval: 10s

# Timeout for the suitability hook.
suitability-timeout: 5s

# Timeout for the post-stop hook.
post-stop-timeout: 60s

# Initial backoff before restarting a failed program.
service-min-backoff-period: 1s

# Maximum backoff before restarting a failed program. The delay grows with jitter up to this value.
service-max-backoff-period: 30s

# Time that the program must run before the restart backoff resets.
service-restart-cooldown-period: 300s

# Exit after N program failures within DURATION, or "unlimited". kubesup exits with the program's exit status, so that
# Kubernetes reports CrashLoopBackOff and your alerts fire.
restart-budget: 5/5m

# Action when the main process exits: "restart", "restart-until-healthy" or "exit". With "restart", kubesup restarts the
# program, even after exit status 0. With "exit", kubesup exits with the status of the program. That is the default in a
# Job or an ordinary init container. With "restart-until-healthy", kubesup exits only if the program has been healthy,
# so that Kubernetes counts each crash.
on-exit: restart

# Time to wait for the main process to stop before sending SIGKILL [default: the package's shutdown timeout, or the rest
# of the Pod's grace period].
# shutdown-timeout: 8s

# Signal that stops the program, such as the image's STOPSIGNAL [default: the container's stopSignal, or TERM]. kubesup
# sends this signal when it restarts or stops the program on its own. If kubesup receives this signal, it shuts down, as
# it does for SIGTERM, SIGINT, SIGQUIT and the container's stopSignal.
# stop-signal: USR1

# Map the program's exit codes to other exit codes, such as 143=0. A code without =CODE maps to 0.
# remap-exit: 143

# Target of signals sent to the program: "process" or "group" (its process group) [default: process for a command, group
# for a run hook]. Docker, Kubernetes and tini signal the process. Habitat signals the process group.
# signal-target: process

# Replace signals before they reach the program, such as TERM=QUIT. SIGNAL=none drops a signal.
# rewrite-signal: TERM=QUIT

# File for the termination message that kubectl describe pod shows, or "none" to disable [default:
# /dev/termination-log]. The message contains the reason for the exit, but no output of the program. kubesup uses the
# default file only if it exists and is writable. Not available as an annotation.
# termination-log: /dev/termination-log

# Render the files, run the program once and exit with its status. Use for Jobs and init containers. Implies on-exit:
# exit. Not available as an annotation.
once: false

# Attach the program to kubesup's terminal, so that it receives Ctrl-C. Use in a container with tty: true. Job control
# is supported. Not available as an annotation.
tty: false

# Handling of the program's output: "pipe" (forward through kubesup) or "inherit" (write directly to kubesup's stdout
# and stderr). With "pipe", kubesup retains the last lines of output.
output: pipe

# Output format: "plain" (program output unmodified), "habitat" (prefixed lines) or "json". With "plain", hook output is
# prefixed with the hook's name. With "json", every line is a JSON object, including kubesup's own logs.
log-format: plain

# User and optional group that run the program and its hooks, as names or numeric IDs [default: the user that the
# package specifies, or the user that runs kubesup].
# user: nobody

# Health check to use instead of the health-check hook: http[s]://:PORT/PATH, tcp://:PORT, udp://:PORT or exec:COMMAND.
# The host defaults to localhost. It can be an IP address, or pod-ip for the Pod's own address, but not a DNS name. A
# request succeeds with a status from 200 to 399, and a command with exit status 0. Like the kubelet, kubesup follows
# redirects on the same host, and does not verify certificates. A UDP check sends an empty datagram, and fails only if
# the port is closed.
# health-check: tcp://:5432

# Number of consecutive failed health checks that ends leadership and triggers the on-health-failure action. With the
# health-check setting, the Pod also becomes unready at this number. A single failure never ends leadership, even with a
# threshold of 1.
health-check-threshold: 3

# Delay between the start of the program and the first health check.
health-check-start-delay: 0s

# Action when a previously healthy program fails its checks for 30s: "ignore" or "restart". The failures must also reach
# health-check-threshold. They do not count while the group waits for a leader. The restart counts toward
# restart-budget.
on-health-failure: ignore

# Time to keep the program running after the Pod is removed from the Service's endpoints, before a shutdown or a planned
# restart. The delay gives kube-proxy and load balancers time to stop sending traffic.
drain-delay: 3s

# Maximum time that a drain waits for endpoint removal, including the drain delay. 0s disables draining [default: 10s,
# or longer if a planned restart must wait for the readiness probe].
# drain-timeout: 10s

# Time without an observed renewal after which the Lease expires. A higher value tolerates a longer API server outage,
# but delays a failover. The value must be at least 3 seconds more than demotion-timeout, and at most 5m. Use the same
# value for all members of a group.
lease-duration: 15s

# Time allowed for reconfiguring the leader as a follower before kubesup kills the program. A planned stop of a healthy
# leader has its normal timeout instead, as long as the Lease is renewed.
demotion-timeout: 3s

# Set this Pod's kubesup.dev/role label to "leader" or "follower". A Service can use the label to select the leader.
# Requires permission to patch Pods (see manifests/components/role-label).
role-label: false

# Record Kubernetes Events on this Pod. Set to false if the Pod has no permission to create Events, to avoid a rejected
# request at each startup. The annotation takes effect only after kubesup has read the Pod.
events: true

# Time to wait for further changes before applying a change. Continuous changes delay the first change by at most ten
# times this value.
debounce: 50ms

# How the members of a group apply a ConfigMap edit: "parallel" (all together) or "canary" (one canary first, with
# automatic rollback) [default: canary if the Pod can use its rollout state, otherwise parallel]. "canary" requires a
# Service, and permission to list, watch and patch the rollout state, which is the ConfigMap
# kubesup.SERVICE.GROUP.rollout (see kubesup rbac). kubesup chooses the default when the container starts. There is no
# canary without a cluster, or in a Job or an ordinary init container.
# rollout: canary

# Maximum number or percentage of members that can apply an edit, load a Secret or restart together in a rollout. A
# percentage is rounded down, to a minimum of one member. Use the same rollout settings for all members of a group.
rollout-max-unavailable: 25%

# Time that a member can take to become healthy with a new revision before the rollout fails. In a restart, this time
# begins when the previous program has exited.
rollout-timeout: 5m

# Treat undefined values in templates as errors. Without this setting, kubesup rejects an edit that introduces an
# undefined cfg value, and renders any other undefined value as an empty string.
strict: false
