//! Reproduces common user mistakes and checks that kubesup reports the cause and the fix.
//!
//! The tests check the log, the Pod's Events, `/readyz?verbose`, the termination message and the exit status.

mod made;

use made::How::{Called, InPod};
use made::Place::{Event, Log, Readyz, TerminationLog};
use made::{Call, Mistake, Place, Setup, make};

use crate::support::repository;

/// The places that report a blocked startup.
const WAITING: &[Place] = &[Log, Event("Waiting"), Readyz("synced")];
/// The places that report a rejected configuration.
const REJECTED: &[Place] = &[Log, Event("ConfigurationRejected"), Readyz("rendered")];
/// The places that report a failed program.
const DOWN: &[Place] = &[Log, Event("Failed"), Readyz("running")];

/// Missing objects, missing permissions and invalid annotations.
const CLUSTER: &[Mistake] = &[
    Mistake {
        done: "The Role does not allow reading the ConfigMap.",
        how: InPod(Setup {
            annotations: &[("config", "demo-other")],
            ..Setup::GOOD
        }),
        cause: "cannot watch ConfigMap",
        remedy: "resources: [configmaps], resourceNames: [demo-other], verbs: [list, watch]} (kubesup rbac prints the \
         complete Role)",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "The Role does not allow reading the Secret.",
        how: InPod(Setup {
            annotations: &[("secrets", "demo-password")],
            ..Setup::GOOD
        }),
        cause: "cannot watch Secret",
        remedy: "resources: [secrets], resourceNames: [demo-password], verbs: [list, watch]} (kubesup rbac prints the \
         complete Role)",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "The ConfigMap name is misspelled.",
        how: InPod(Setup {
            annotations: &[("config", "dmeo")],
            ..Setup::GOOD
        }),
        cause: "/dmeo does not exist",
        remedy: "create it, or write dmeo? in the annotation kubesup.dev/config to make it optional",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "The Service has a different name.",
        how: InPod(Setup {
            annotations: &[("service", "demos")],
            ..Setup::GOOD
        }),
        cause: "has no EndpointSlices",
        remedy: "create it, or specify another Service with the annotation kubesup.dev/service",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "A bound Service does not exist.",
        how: InPod(Setup {
            annotations: &[("bind", "db:postgres")],
            ..Setup::GOOD
        }),
        cause: "is not (yet?) present in the census data",
        remedy: "/postgres, or bind a different Service with the kubesup.dev/bind annotation",
        places: &[Log, Event("Waiting"), Readyz("binds")],
        code: None,
    },
    Mistake {
        done: "A duration has no unit.",
        how: InPod(Setup {
            annotations: &[("init-timeout", "30")],
            ..Setup::GOOD
        }),
        cause: "is not a valid duration",
        remedy: "expected a number with a unit, such as 500ms, 30s, 5m or 1h",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "A setting has an invalid value.",
        how: InPod(Setup {
            annotations: &[("topology", "leadr")],
            ..Setup::GOOD
        }),
        cause: "is not one of standalone, leader",
        remedy: "did you mean leader?",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "An annotation is misspelled.",
        how: InPod(Setup {
            annotations: &[("confg", "demo")],
            ..Setup::GOOD
        }),
        cause: "unknown annotation kubesup.dev/confg",
        remedy: "did you mean config?",
        places: &[Log, Event("Ignored")],
        code: None,
    },
];

/// Mistakes in ConfigMaps.
const CONFIGURATION: &[Mistake] = &[
    Mistake {
        done: "A YAML document is indented with tabs.",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server:\n\tport: 1\n")],
            ..Setup::GOOD
        }),
        cause: "the line is indented with a tab",
        remedy: "YAML requires spaces",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A value has the wrong type.",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server: [8080]\n")],
            ..Setup::GOOD
        }),
        cause: "server is a table in a lower layer but an array here",
        remedy: "use a table",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A ConfigMap in kubesup.dev/config contains a file instead of values.",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("nginx.conf", "events {}\nhttp {}\n")],
            ..Setup::GOOD
        }),
        cause: "found a file",
        remedy: "also list the ConfigMap in the kubesup.dev/templates annotation",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A value violates the package's schema.",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("server.port", "80800")],
            files: &[(
                "config.schema.json",
                r#"{"properties": {"server": {"properties": {"port": {"maximum": 65535}}}}}"#,
            )],
            ..Setup::GOOD
        }),
        cause: "configuration does not match",
        remedy: "65535",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A template calls an unknown helper.",
        how: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{toJsn cfg}}\n")],
            ..Setup::GOOD
        }),
        cause: "unknown helper toJsn",
        remedy: "did you mean toJson?",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A template has an unclosed block.",
        how: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{#if cfg.greeting}}\nx\n")],
            ..Setup::GOOD
        }),
        cause: "{{#if}} is not closed",
        remedy: "add {{/if}}",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A template uses an undefined value in strict mode.",
        how: InPod(Setup {
            annotations: &[("templates", "demo"), ("strict", "true")],
            config_map: &[("more.conf", "{{cfg.greting}}\n")],
            ..Setup::GOOD
        }),
        cause: "{{cfg.greting}} is undefined",
        remedy: "set the value, or guard it with if or default",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A hook has no shebang line.",
        how: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run", "exec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "the first line does not begin with #!",
        remedy: "start the hook with a line such as #!/bin/sh",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "A ConfigMap key is not a valid hook name.",
        how: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run.sh", "#!/bin/sh\nexec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "no hook is named",
        remedy: "did you mean `run`?",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "The user does not exist in the image.",
        how: InPod(Setup {
            annotations: &[("user", "nobdy")],
            ..Setup::GOOD
        }),
        cause: "cannot run as nobdy: no such user in /etc/passwd",
        remedy: "add the user to the image, or use a numeric ID",
        places: REJECTED,
        code: None,
    },
];

/// Mistakes in the program or its health check.
const PROGRAMS: &[Mistake] = &[
    Mistake {
        done: "The command does not exist in the image.",
        how: InPod(Setup {
            command: &["no-such-program"],
            ..Setup::GOOD
        }),
        cause: "cannot run no-such-program: not found",
        remedy: "check the path and the image",
        places: DOWN,
        code: Some(127),
    },
    Mistake {
        done: "The image is for a different CPU architecture.",
        how: InPod(Setup {
            // The ELF header of an s390x executable.
            files: &[(
                "hooks/program",
                "\u{7f}ELF\u{2}\u{2}\u{1}\0\0\0\0\0\0\0\0\0\0\u{2}\0\u{16}\0\0\0\u{1}",
            )],
            command: &["{folder}/hooks/program"],
            ..Setup::GOOD
        }),
        cause: "it is built for s390x",
        remedy: "or select nodes with the label kubernetes.io/arch=s390x",
        places: DOWN,
        code: Some(126),
    },
    Mistake {
        done: "The program runs as a background daemon.",
        how: InPod(Setup {
            command: &["sh", "-c", "setsid sleep 1000 & exit 0"],
            ..Setup::GOOD
        }),
        cause: "exited with status 0 and left 1 process",
        remedy: "run the program in the foreground (nginx: -g 'daemon off;')",
        places: &[Log, Readyz("running")],
        code: Some(0),
    },
    Mistake {
        done: "A one-time task runs as a service.",
        how: InPod(Setup {
            command: &["true"],
            ..Setup::GOOD
        }),
        cause: "exited with status 0 and will be restarted",
        remedy: "run a task with --once or on-exit: exit",
        places: DOWN,
        code: Some(0),
    },
    Mistake {
        done: "Two containers in the Pod use the same port.",
        how: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'bind: Address already in use' >&2; exit 1",
            ],
            ..Setup::GOOD
        }),
        cause: "Address already in use",
        remedy: "containers in a Pod share ports",
        places: DOWN,
        code: Some(1),
    },
    Mistake {
        done: "The program writes to a read-only path.",
        how: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'mkdir: /data: Read-only file system' >&2; exit 1",
            ],
            ..Setup::GOOD
        }),
        cause: "Read-only file system",
        remedy: "mount an emptyDir",
        places: DOWN,
        code: Some(1),
    },
    Mistake {
        done: "The container's user cannot access the files.",
        how: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'open /data/db: permission denied' >&2; exit 13",
            ],
            ..Setup::GOOD
        }),
        cause: "permission denied",
        remedy: "compare securityContext.runAsUser and fsGroup",
        places: DOWN,
        code: Some(13),
    },
    Mistake {
        done: "The health check uses the wrong port.",
        how: InPod(Setup {
            flags: &[
                ("--health-check", "tcp://127.0.0.1:1"),
                ("--health-check-threshold", "1"),
            ],
            ..Setup::GOOD
        }),
        cause: "port 1: Connection refused",
        remedy: "check that the program listens on the port in the health-check setting",
        places: &[Log, Event("HealthCritical"), Readyz("healthy")],
        code: None,
    },
    Mistake {
        done: "The health check hangs.",
        how: InPod(Setup {
            files: &[("hooks/health-check", "#!/bin/sh\nexec sleep 1000\n")],
            flags: &[("--health-check-timeout", "1s")],
            ..Setup::GOOD
        }),
        cause: "the check timed out after",
        remedy: "make the check faster or raise health-check-timeout",
        places: &[Log, Event("HealthUnknown"), Readyz("healthy")],
        code: None,
    },
];

/// Mistakes in kubesup's command line or environment. Startup errors also appear in the termination log.
const CALLS: &[Mistake] = &[
    Mistake {
        done: "The Pod has no service account token.",
        how: Called(Call {
            words: &["run"],
            environment: &[
                ("KUBERNETES_SERVICE_HOST", "127.0.0.1"),
                ("KUBERNETES_SERVICE_PORT", "1"),
            ],
            ..Call::PLAIN
        }),
        cause: "cannot use the service account",
        remedy: "set automountServiceAccountToken: true",
        places: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        done: "A flag is misspelled.",
        how: Called(Call {
            words: &["run", "-f", "{folder}", "--gruop", "blue", "--", "true"],
            ..Call::PLAIN
        }),
        cause: "unknown flag --gruop",
        remedy: "did you mean --group?",
        places: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        done: "The program is not separated from kubesup's flags.",
        how: Called(Call {
            words: &["run", "nginx", "-g", "daemon off;"],
            ..Call::PLAIN
        }),
        cause: "missing -- before nginx",
        remedy: "use kubesup run -- nginx -g 'daemon off;'",
        places: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        done: "Two kubesup containers in the Pod use the same port.",
        how: Called(Call {
            words: &[
                "run",
                "-f",
                "{folder}",
                "--root",
                "{folder}",
                "--listen-http",
                "{taken}",
                "--",
                "true",
            ],
            ..Call::PLAIN
        }),
        cause: "cannot listen for HTTP",
        remedy: "choose another with --listen-http (KUBESUP_LISTEN_HTTP)",
        places: &[Log, TerminationLog],
        code: Some(69),
    },
    Mistake {
        done: "The liveness probe uses the readiness endpoint.",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "livenessProbe: {httpGet: {path: /readyz, port: 9631}}",
            ..Call::PLAIN
        }),
        cause: "liveness probe on /readyz: this path fails",
        remedy: "httpGet: {path: /livez, port: 9631}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "A probe refers to an undefined port name.",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "readinessProbe: {httpGet: {path: /readyz, port: http}}",
            ..Call::PLAIN
        }),
        cause: "the container has no port named http",
        remedy: "- {name: http, containerPort: 9631}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "The Service does not select the Pod.",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "readinessProbe: {httpGet: {path: /readyz, port: 9631}}",
            selector: "{app: other}",
            ..Call::PLAIN
        }),
        cause: "the selector does not match this Pod",
        remedy: "labels: {app: other}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "The kubeconfig points to a cluster that is not running.",
        how: Called(Call {
            words: &["status", "-l", "app=demo"],
            environment: &[("KUBECONFIG", "{folder}/kubeconfig")],
            ..Call::PLAIN
        }),
        cause: "cannot reach the API server: Connection refused",
        remedy: "/kubeconfig)",
        places: &[Log],
        code: Some(2),
    },
    Mistake {
        done: "The command runs outside the supervised container.",
        how: Called(Call {
            words: &["status", "--root", "{folder}"],
            ..Call::PLAIN
        }),
        cause: "cannot find a running supervisor in",
        remedy: "run this command with kubectl exec",
        places: &[Log],
        code: Some(2),
    },
];

const ALL: [&[Mistake]; 4] = [CLUSTER, CONFIGURATION, PROGRAMS, CALLS];

#[test]
#[ignore = "needs an API server: run make test"]
fn cluster_mistakes_report_cause_and_fix() {
    make(CLUSTER);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn configuration_mistakes_report_cause_and_fix() {
    make(CONFIGURATION);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_mistakes_report_cause_and_fix() {
    make(PROGRAMS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn invocation_mistakes_report_cause_and_fix() {
    make(CALLS);
}

/// Users search the troubleshooting page for these messages.
#[test]
fn troubleshooting_page_lists_exactly_these_mistakes() {
    const MARKS: (&str, &str) = ("<!-- mistakes -->\n", "<!-- end of mistakes -->\n");
    let path = &repository().join("docs/how-to/troubleshoot.md");
    let page = std::fs::read_to_string(path).expect("the page");
    let (_, table) = page.split_once(MARKS.0).expect("the start marker");
    let (table, _) = table.split_once(MARKS.1).expect("the end marker");
    let rows: Vec<&str> = table.lines().skip(2).collect();
    let mistakes: Vec<&Mistake> = ALL.into_iter().flatten().collect();
    assert!(mistakes.len() >= 30, "{}", mistakes.len());
    assert_eq!(rows.len(), mistakes.len(), "{rows:#?}");
    for (row, mistake) in rows.iter().zip(mistakes) {
        let begin = format!("| `{}` | {} | ", mistake.cause, mistake.done);
        let todo = row
            .strip_prefix(&begin)
            .and_then(|rest| rest.strip_suffix(" |"));
        assert!(todo.is_some_and(|todo| todo.len() > 10), "{begin}\n{row}");
    }
}
