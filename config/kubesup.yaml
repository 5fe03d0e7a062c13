# kubesup's own settings and their defaults; what has none stands as a comment, with an example. One flat mapping; durations have
# units (500ms, 30s, 5m, 1h). Made from the table of settings by `KUBESUP_WRITE_DOCS=1 cargo test --lib settings_file`.
#
# The same keys, in the same spelling, are flags (--group blue), environment variables (KUBESUP_GROUP=blue) and annotations
# (kubesup.dev/group: blue), which are read at the start; what is otherwise says so. Precedence, lowest first: these defaults, the
# file of --config, the own Pod, the environment, flags.

# The package directory: default.toml, hooks/ and config/. No annotation.
# package: /pkg

# Takes default.toml, hooks/ and config/ from DIR instead of the package, for developing. No annotation.
# config-from: /src/pkg

# Where rendered files go: DIR/svc/NAME/. In local mode $XDG_RUNTIME_DIR/kubesup, else ./.kubesup. No annotation.
root: /kubesup

# The configuration layer above the environment; else ROOT/user/NAME/config/user.toml. It is followed while kubesup runs, and may
# come and go. No annotation.
# user-toml: /config/user.toml

# Where what a start without the API server needs is kept; else ROOT/cache; none: nowhere. That is the Pod, the members, and the
# ConfigMaps and Secrets that the program has taken over. It helps where the directory outlives the container, as an emptyDir
# does. No annotation.
# cache: /kubesup/cache

# How long a start waits for an API server that is slow before it begins with what was kept. No annotation.
offline-after: 10s

# Secrets are kept on a disk too; else in memory alone, where the cache is on a tmpfs. An emptyDir with medium: Memory is one. No
# annotation.
cache-secrets: false

# What is larger is not kept, such as 32Mi. Bytes, or with Ki, Mi, Gi. No annotation.
cache-max: 32Mi

# How often an API server that refuses connections is looked for. The Pods find it spread over this time once it is back: 1s suits
# some hundred of them, 4s a thousand. Where one that is there fails, the pauses grow from 1s to 30s. No annotation.
reconnect-period: 4s

# Where HTTP listens, such as 9631 or 127.0.0.1:9631; none disables it. [::]:9631, :9631 and 9631 are both address families, and
# IPv4 alone where there is no IPv6. In local mode 127.0.0.1:9631. No annotation.
listen-http: "[::]:9631"

# The private key for HTTPS, in PEM; needs --certs. No annotation.
# key: /tls/tls.key

# The certificate chain for HTTPS, in PEM; needs --key. No annotation.
# certs: /tls/tls.crt

# Only clients with a certificate of these authorities, in PEM; needs --key and --certs. No annotation.
# ca-certs: /tls/ca.crt

# The service's name.
# name: web

# The service's group.
group: default

# The organisation: the service group is NAME.GROUP@ORG then.
# org: acme

# standalone or leader. With leader one member of the group leads, by a Lease.
topology: standalone

# strict or relaxed. With strict, binds that are not satisfied hold back the first start.
binding-mode: strict

# Services that this one needs: NAME:[NAMESPACE/]SERVICE[.GROUP], and more after commas.
# bind: db:postgres

# The Service whose EndpointSlices are the peers. Without one the group is the own Pod alone.
# service: web

# ConfigMaps that are the live configuration, lowest first; NAME? may be missing. No flag and no variable: it follows the Pod.
# config: web-config,web-local?

# Secrets that are live configuration above the ConfigMaps, lowest first; NAME? may be missing. No flag and no variable: it
# follows the Pod.
# secrets: web-passwords

# ConfigMaps whose keys are hooks. No flag and no variable: it follows the Pod.
# hooks: web-hooks

# ConfigMaps whose keys are files of config/; NAME=DIR puts them in a sub-directory. No flag and no variable: it follows the Pod.
# templates: web-templates

# ConfigMaps, or Secrets as secret/NAME, whose keys are service files; NAME? may be missing. No flag and no variable: it follows
# the Pod.
# files: secret/web-tls

# ConfigMaps, or Secrets as secret/NAME, whose keys are environment variables; PREFIX_=NAME, VARIABLE=NAME/KEY. No flag and no
# variable: it follows the Pod.
# env: web-env

# Modes of rendered files and service files, such as app.conf=0640,tls/*=0600. Else 0740 in config/ and 0640 in files/. A path is
# below one of the two, and * in it is any text without a slash; the last that fits counts.
# file-modes: app.conf=0640,tls/*=0600

# Links from where the program looks for its files, such as app.conf=/etc/app/app.conf. Made before the start: a file below
# config/, or files/NAME for a service file, and an absolute path, whose directory has to be there.
# link: app.conf=/etc/app/app.conf

# true: such a link takes the place of a file that is there.
link-replace: false

# How long the check hook may take. A hook that takes longer than it may is killed.
check-timeout: 60s

# How often the health check runs. One that is not Ok is repeated after at most 30 s.
health-check-interval: 30s

# How long a health check may take.
health-check-timeout: 60s

# What tells the program of a change, in place of the hook: signal:HUP, http://:PORT/PATH (a POST) or exec:COMMAND. A status from
# 200 to 299 is well; the exit codes of a command mean what those of the hook mean.
# reconfigure: signal:HUP

# How long the reconfigure hook, or what takes its place, may take.
reconfigure-timeout: 60s

# How long the file-updated hook may take.
file-updated-timeout: 60s

# How often the suitability hook runs.
suitability-interval: 10s

# How long the suitability hook may take.
suitability-timeout: 5s

# How long the post-stop hook may take.
post-stop-timeout: 60s

# The first pause before a restart after a failure.
service-min-backoff-period: 1s

# The longest pause before a restart after a failure. Up to it the pauses grow, with chance in them.
service-max-backoff-period: 30s

# A run longer than this resets the backoff.
service-restart-cooldown-period: 300s

# How many failures in which time end kubesup, such as 5/5m; or unlimited. It ends with the program's exit code, so that
# CrashLoopBackOff and alerts work.
restart-budget: 5/5m

# What the end of the main process means: restart or exit. With exit kubesup ends with its code, as a Job wants it.
on-exit: restart

# How long the main process may take to stop; else what the grace period leaves.
# shutdown-timeout: 8s

# A signal that means stop, besides TERM, INT, QUIT and the Pod's own.
# stop-signal: USR1

# Exit codes of the program to end with as others, such as 143=0. A code alone becomes 0.
# remap-exit: 143

# Who of the program gets signals: process, or group; else process for a command, group for a run hook. Docker, Kubernetes and
# tini signal the process, Habitat its group.
# signal-to: process

# Signals that the program gets as others, such as TERM=QUIT; none drops one.
# rewrite-signal: TERM=QUIT

# Where the reason of the end is written, for kubectl describe pod; none: nowhere. The last lines of output are there too. Without
# this key /dev/termination-log, if it is there and can be written. No annotation.
# termination-log: /dev/termination-log

# Render, run, end with the program's exit code: for Jobs and init containers. Then on-exit is exit. No annotation.
once: false

# The program gets kubesup's terminal, and with it ctrl-C. For a container with tty: true; job control works too. No annotation.
tty: false

# Where the program's output goes: pass (through kubesup) or inherit. Of what is passed kubesup keeps the last.
output: pass

# What the program reads: inherit (kubesup's own stdin) or null (nothing). Without this key inherit with once and a command after
# --, and with output: inherit; else null. A terminal is for tty; hooks read nothing.
# stdin: inherit

# How lines are shown: plain (the program's byte for byte), habitat (prefixed lines) or json. In plain the lines of hooks have
# their name; in json each line is an object, kubesup's own too.
log-format: plain

# Who hooks and the program run as: names or numbers. Without this key whom the package names, and without that kubesup's own
# user.
# user: nobody

# A check in place of the hook: http://:PORT/PATH, tcp://:PORT or exec:COMMAND. A status from 200 to 399 is well; the exit codes
# of a command mean what those of the hook mean.
# health-check: tcp://:5432

# How many failures in a row count. So many make a check of the settings CRITICAL and, of the hook too, are a failure for
# on-health-failure.
health-check-threshold: 3

# How long after its start the program is checked first.
health-check-start-delay: 0s

# What failures in a row mean: nothing or restart.
on-health-failure: nothing

# How long the post-run hook may take; without it there is no limit.
# post-run-timeout: 5m

# How long the init and install hooks may take; without it there is no limit.
# init-timeout: 5m

# How long the program serves on after its endpoints are gone, before it is stopped. By then kube-proxy and load balancers have
# followed.
drain-linger: 3s

# How long a stop waits for the endpoints to go, lingering included; 0s: not at all.
drain-max: 10s

# A lead whose renewals nobody has seen for this long is vacant. It has to be longer than renew-deadline + demotion-timeout +
# margin. These times are the same for every member of a group.
lease-duration: 15s

# A leader gives up when its last successful renewal is this long ago.
renew-deadline: 10s

# Between two renewals of a lead.
renew-period: 5s

# Between two tries of a renewal that failed; also how long one may take.
retry-period: 2s

# How long giving up a lead may take; then the program is killed.
demotion-timeout: 3s

# What pauses, the kill and the drift of clocks may take within one lease.
margin: 1s

# What a lost lead means: demote the program, or kill it. With demote it is rendered without the lead, and killed only when that
# takes too long.
on-lost-lease: demote

# Keeps the own Pod's label kubesup.dev/role at leader or follower. So a Service can select the leader. Needs the right to patch
# Pods (manifests/role-label).
role-label: false

# false: no Events are written on the own Pod, and none is tried. Without the right to them each start has one refused. While the
# Pod's annotations cannot be read, that is told all the same.
events: true

# Changes are coalesced until nothing changed for this long.
settle-quiet: 50ms

# Changes are coalesced for at most this long.
settle-max: 500ms

# ConfigMaps and Secrets with different kubesup.dev/revision wait for each other for at most this long.
settle-revision: 60s

# true: a missing value in a template is an error. Habitat renders an empty string.
strict: false
