//! Reproduces common user mistakes and checks that kubesup reports the cause and the fix.
//!
//! The tests check the log, the Pod's Events, `/readyz?verbose`, the termination message and the exit status.

mod harness;

use harness::Channel::{Event, EventHint, Log, Readyz, TerminationLog};
use harness::Scenario::{Called, InPod};
use harness::{Call, Channel, Mistake, Setup, reproduce};

use crate::support::repository;

/// The places that report a blocked startup.
const WAITING: &[Channel] = &[Log, Event("WaitingForDependency"), Readyz("synced")];
/// The places that report a rejected configuration.
const REJECTED: &[Channel] = &[Log, Event("ConfigurationRejected"), Readyz("rendered")];
/// The places that report a failed program.
const DOWN: &[Channel] = &[Log, Event("ProgramFailed"), Readyz("running")];
/// The places that report a failed program whose output has the cause.
const CRASHED: &[Channel] = &[Log, EventHint("ProgramFailed"), Readyz("running")];

/// Missing objects, missing permissions and invalid annotations.
const CLUSTER: &[Mistake] = &[
    Mistake {
        description: "The Role does not allow reading the ConfigMap.",
        scenario: InPod(Setup {
            annotations: &[("config", "demo-other")],
            ..Setup::GOOD
        }),
        cause: "cannot watch ConfigMap",
        suggestion: "resources: [configmaps], resourceNames: [demo-other], verbs: [list, watch]} (kubesup rbac prints the \
         complete Role)",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "The Role does not allow reading the Secret.",
        scenario: InPod(Setup {
            annotations: &[("secrets", "demo-password")],
            ..Setup::GOOD
        }),
        cause: "cannot watch Secret",
        suggestion: "resources: [secrets], resourceNames: [demo-password], verbs: [list, watch]} (kubesup rbac prints the \
         complete Role)",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "The ConfigMap name is misspelled.",
        scenario: InPod(Setup {
            annotations: &[("config", "dmeo")],
            ..Setup::GOOD
        }),
        cause: "/dmeo does not exist",
        suggestion: "create it, or write \"dmeo?\" in the annotation kubesup.dev/config to make it optional",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "The Service has a different name.",
        scenario: InPod(Setup {
            annotations: &[("service", "demos")],
            ..Setup::GOOD
        }),
        cause: "has no EndpointSlices",
        suggestion: "create it, or specify another Service with the annotation kubesup.dev/service",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "A bound Service does not exist.",
        scenario: InPod(Setup {
            annotations: &[("bind", "db:postgres")],
            ..Setup::GOOD
        }),
        cause: "is not (yet?) present in the census data",
        suggestion: "/postgres, or bind a different Service with the kubesup.dev/bind annotation",
        channels: &[Log, Event("WaitingForDependency"), Readyz("binds")],
        code: None,
    },
    Mistake {
        description: "A duration has no unit.",
        scenario: InPod(Setup {
            annotations: &[("check-timeout", "30")],
            ..Setup::GOOD
        }),
        cause: "is not a valid duration",
        suggestion: "expected a number with a unit, such as 500ms, 30s, 5m or 1h",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "A setting has an invalid value.",
        scenario: InPod(Setup {
            annotations: &[("topology", "leadr")],
            ..Setup::GOOD
        }),
        cause: "is not one of standalone, leader",
        suggestion: "did you mean leader?",
        channels: WAITING,
        code: None,
    },
    Mistake {
        description: "An annotation is misspelled.",
        scenario: InPod(Setup {
            annotations: &[("confg", "demo")],
            ..Setup::GOOD
        }),
        cause: "unknown annotation kubesup.dev/confg",
        suggestion: "did you mean kubesup.dev/config?",
        channels: WAITING,
        code: None,
    },
];

/// Mistakes in ConfigMaps.
const CONFIGURATION: &[Mistake] = &[
    Mistake {
        description: "A key is misspelled.",
        scenario: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("values.toml", "[sever]\nport = 1\n")],
            ..Setup::GOOD
        }),
        cause: "has no default, and no template reads it",
        suggestion: "did you mean server?",
        channels: &[Log, Event("InputIgnored")],
        code: None,
    },
    Mistake {
        description: "A YAML document is indented with tabs.",
        scenario: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server:\n\tport: 1\n")],
            ..Setup::GOOD
        }),
        cause: "the line is indented with a tab",
        suggestion: "YAML requires spaces",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A value has the wrong type.",
        scenario: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server: [8080]\n")],
            ..Setup::GOOD
        }),
        cause: "server is a table in a lower layer but an array here",
        suggestion: "use a table",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A ConfigMap in kubesup.dev/config contains a file instead of values.",
        scenario: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("nginx.conf", "events {}\nhttp {}\n")],
            ..Setup::GOOD
        }),
        cause: "found a file",
        suggestion: "also list the ConfigMap in the kubesup.dev/templates annotation",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A template calls an unknown helper.",
        scenario: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{toJsn cfg}}\n")],
            ..Setup::GOOD
        }),
        cause: "unknown helper toJsn",
        suggestion: "did you mean toJson?",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A template has an unclosed block.",
        scenario: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{#if cfg.greeting}}\nx\n")],
            ..Setup::GOOD
        }),
        cause: "{{#if}} is not closed",
        suggestion: "add {{/if}}",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "An edit introduces an undefined value, or a template uses one in strict mode.",
        scenario: InPod(Setup {
            annotations: &[("templates", "demo"), ("strict", "true")],
            config_map: &[("more.conf", "{{cfg.greting}}\n")],
            ..Setup::GOOD
        }),
        cause: "{{cfg.greting}} is undefined",
        suggestion: "set the value, or guard it with if or default",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A hook has no shebang line.",
        scenario: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run", "exec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "the first line does not begin with #!",
        suggestion: "start the hook with a line such as #!/bin/sh",
        channels: REJECTED,
        code: None,
    },
    Mistake {
        description: "A ConfigMap key is not a valid hook name.",
        scenario: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run.sh", "#!/bin/sh\nexec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "no hook is named",
        suggestion: "rename it to `run`",
        channels: REJECTED,
        code: None,
    },
];

/// Mistakes that occur only if kubesup is permitted to switch users.
const USERS: &[Mistake] = &[Mistake {
    description: "The user does not exist in the image.",
    scenario: InPod(Setup {
        annotations: &[("user", "nobdy")],
        ..Setup::GOOD
    }),
    cause: "cannot run as nobdy: no such user in /etc/passwd",
    suggestion: "add the user to the image, or use a numeric ID",
    channels: REJECTED,
    code: None,
}];

/// Mistakes in the program or its health check.
const PROGRAMS: &[Mistake] = &[
    Mistake {
        description: "The command does not exist in the image.",
        scenario: InPod(Setup {
            command: &["no-such-program"],
            ..Setup::GOOD
        }),
        cause: "cannot run no-such-program: not found",
        suggestion: "check the path and the image",
        channels: DOWN,
        code: Some(127),
    },
    Mistake {
        description: "The image is for a different CPU architecture.",
        scenario: InPod(Setup {
            // The ELF header of an s390x executable.
            files: &[(
                "hooks/program",
                "\u{7f}ELF\u{2}\u{2}\u{1}\0\0\0\0\0\0\0\0\0\0\u{2}\0\u{16}\0\0\0\u{1}",
            )],
            command: &["{directory}/hooks/program"],
            ..Setup::GOOD
        }),
        cause: "it is built for s390x",
        suggestion: "or select nodes with the label kubernetes.io/arch=s390x",
        channels: DOWN,
        code: Some(126),
    },
    Mistake {
        description: "The program runs as a background daemon.",
        scenario: InPod(Setup {
            command: &["sh", "-c", "setsid sleep 1000 & exit 0"],
            ..Setup::GOOD
        }),
        cause: "exited with status 0 and left 1 process",
        suggestion: "run the program in the foreground (nginx: -g 'daemon off;')",
        channels: &[Log, Readyz("running")],
        code: Some(0),
    },
    Mistake {
        description: "The program is a one-time task.",
        scenario: InPod(Setup {
            command: &["true"],
            ..Setup::GOOD
        }),
        cause: "exited with status 0 and will be restarted",
        suggestion: "run a task with --once or on-exit: exit",
        channels: DOWN,
        code: Some(0),
    },
    Mistake {
        description: "Two containers in the Pod use the same port.",
        scenario: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'bind: Address already in use' >&2; exit 1",
            ],
            ..Setup::GOOD
        }),
        cause: "Address already in use",
        suggestion: "containers in a Pod share ports",
        channels: CRASHED,
        code: Some(1),
    },
    Mistake {
        description: "The program writes to a read-only path.",
        scenario: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'mkdir: /data: Read-only file system' >&2; exit 1",
            ],
            ..Setup::GOOD
        }),
        cause: "Read-only file system",
        suggestion: "mount an emptyDir",
        channels: CRASHED,
        code: Some(1),
    },
    Mistake {
        description: "The container's user cannot access the files.",
        scenario: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'open /data/db: permission denied' >&2; exit 13",
            ],
            ..Setup::GOOD
        }),
        cause: "permission denied",
        suggestion: "compare securityContext.runAsUser and fsGroup",
        channels: CRASHED,
        code: Some(13),
    },
    Mistake {
        description: "The health check uses the wrong port.",
        scenario: InPod(Setup {
            flags: &[
                ("--health-check", "tcp://127.0.0.1:1"),
                ("--health-check-threshold", "1"),
            ],
            ..Setup::GOOD
        }),
        cause: "port 1: Connection refused",
        suggestion: "check that the program listens on the port in the health-check setting",
        channels: &[Log, Event("HealthCritical"), Readyz("healthy")],
        code: None,
    },
    Mistake {
        description: "The health check hangs.",
        scenario: InPod(Setup {
            files: &[("hooks/health-check", "#!/bin/sh\nexec sleep 1000\n")],
            flags: &[
                ("--health-check-timeout", "1s"),
                ("--health-check-interval", "1s"),
            ],
            ..Setup::GOOD
        }),
        cause: "the health check timed out after",
        suggestion: "make the check faster or raise health-check-timeout",
        channels: &[Log, Event("HealthUnknown"), Readyz("healthy")],
        code: None,
    },
];

/// Mistakes in kubesup's command line or environment. Startup errors also appear in the termination log.
const INVOCATIONS: &[Mistake] = &[
    Mistake {
        description: "The Pod has no service account token.",
        scenario: Called(Call {
            args: &["run"],
            environment: &[
                ("KUBERNETES_SERVICE_HOST", "127.0.0.1"),
                ("KUBERNETES_SERVICE_PORT", "1"),
            ],
            ..Call::PLAIN
        }),
        cause: "cannot use the service account",
        suggestion: "set automountServiceAccountToken: true",
        channels: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        description: "A flag is misspelled.",
        scenario: Called(Call {
            args: &["run", "-f", "{directory}", "--gruop", "blue", "--", "true"],
            ..Call::PLAIN
        }),
        cause: "unknown flag --gruop",
        suggestion: "did you mean --group?",
        channels: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        description: "The program is not separated from kubesup's flags.",
        scenario: Called(Call {
            args: &["run", "nginx", "-g", "daemon off;"],
            ..Call::PLAIN
        }),
        cause: "missing -- before nginx",
        suggestion: "use kubesup run -- nginx -g 'daemon off;'",
        channels: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        description: "Two kubesup containers in the Pod use the same port.",
        scenario: Called(Call {
            args: &[
                "run",
                "-f",
                "{directory}",
                "--root",
                "{directory}",
                "--listen-http",
                "{taken}",
                "--",
                "true",
            ],
            ..Call::PLAIN
        }),
        cause: "cannot listen for HTTP",
        suggestion: "choose another with --listen-http (KUBESUP_LISTEN_HTTP)",
        channels: &[Log, TerminationLog],
        code: Some(69),
    },
    Mistake {
        description: "The liveness probe uses the readiness endpoint.",
        scenario: Called(Call {
            args: &["check", "-q", "-f", "{directory}"],
            manifest: "livenessProbe: {httpGet: {path: /readyz, port: 9631}}",
            ..Call::PLAIN
        }),
        cause: "livenessProbe on /readyz: this path fails",
        suggestion: "use the path /livez",
        channels: &[Log],
        code: Some(1),
    },
    Mistake {
        description: "The Service does not select the Pod.",
        scenario: Called(Call {
            args: &["check", "-q", "-f", "{directory}"],
            manifest: "readinessProbe: {httpGet: {path: /readyz, port: 9631}}",
            selector: "{app: other}",
            ..Call::PLAIN
        }),
        cause: "the selector does not match every Pod",
        suggestion: "labels: {app: other}",
        channels: &[Log],
        code: Some(1),
    },
    Mistake {
        description: "The kubeconfig points to a cluster that is not running.",
        scenario: Called(Call {
            args: &["status", "-l", "app=demo"],
            environment: &[("KUBECONFIG", "{directory}/kubeconfig")],
            ..Call::PLAIN
        }),
        cause: "cannot reach the API server: Connection refused",
        suggestion: "/kubeconfig)",
        channels: &[Log],
        code: Some(2),
    },
    Mistake {
        description: "The command runs outside the supervised container.",
        scenario: Called(Call {
            args: &["status", "--root", "{directory}"],
            ..Call::PLAIN
        }),
        cause: "cannot find a running supervisor in",
        suggestion: "run this command with kubectl exec",
        channels: &[Log],
        code: Some(2),
    },
];

const ALL: [&[Mistake]; 5] = [CLUSTER, CONFIGURATION, USERS, PROGRAMS, INVOCATIONS];

#[test]
#[ignore = "needs an API server: run make test"]
fn cluster_mistakes_report_cause_and_fix() {
    reproduce(CLUSTER);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn configuration_mistakes_report_cause_and_fix() {
    reproduce(CONFIGURATION);
}

#[test]
#[ignore = "needs an API server and root: run make test-system"]
fn user_mistakes_report_cause_and_fix() {
    reproduce(USERS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_mistakes_report_cause_and_fix() {
    reproduce(PROGRAMS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invocation_mistakes_report_cause_and_fix() {
    reproduce(INVOCATIONS);
}

/// Users search the troubleshooting page for these messages.
#[test]
fn troubleshooting_page_lists_exactly_these_mistakes() {
    const MARKERS: (&str, &str) = ("<!-- mistakes -->\n", "<!-- end of mistakes -->\n");
    let path = &repository().join("docs/how-to/troubleshoot.md");
    let page = std::fs::read_to_string(path).expect("the page");
    let (_, table) = page.split_once(MARKERS.0).expect("the start marker");
    let (table, _) = table.split_once(MARKERS.1).expect("the end marker");
    let rows: Vec<&str> = table.lines().skip(2).collect();
    let mistakes: Vec<&Mistake> = ALL.into_iter().flatten().collect();
    assert!(mistakes.len() >= 30, "{}", mistakes.len());
    assert_eq!(rows.len(), mistakes.len(), "{rows:#?}");
    for (row, mistake) in rows.iter().zip(mistakes) {
        let prefix = format!("| `{}` | {} | ", mistake.cause, mistake.description);
        let fix = row
            .strip_prefix(&prefix)
            .and_then(|rest| rest.strip_suffix(" |"));
        assert!(fix.is_some_and(|fix| fix.len() > 10), "{prefix}\n{row}");
    }
}
