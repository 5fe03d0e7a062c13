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
        done: "a ConfigMap is named, and the Role does not allow to read it",
        how: InPod(Setup {
            annotations: &[("config", "demo-other")],
            ..Setup::GOOD
        }),
        cause: "cannot watch ConfigMap",
        remedy: "resources: [configmaps], resourceNames: [demo-other], verbs: [list, watch]} (kubesup rbac prints the whole Role)",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "the same of a Secret",
        how: InPod(Setup {
            annotations: &[("secrets", "demo-password")],
            ..Setup::GOOD
        }),
        cause: "cannot watch Secret",
        remedy: "resources: [secrets], resourceNames: [demo-password], verbs: [list, watch]} (kubesup rbac prints the whole Role)",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "the name of the ConfigMap has a typo",
        how: InPod(Setup {
            annotations: &[("config", "dmeo")],
            ..Setup::GOOD
        }),
        cause: "/dmeo does not exist",
        remedy: "create it, or write dmeo? in the annotation kubesup.dev/config if it may be missing",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "the Service has another name",
        how: InPod(Setup {
            annotations: &[("service", "demos")],
            ..Setup::GOOD
        }),
        cause: "has no EndpointSlices",
        remedy: "create it, or name another one with the annotation kubesup.dev/service",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "a bound Service is not there",
        how: InPod(Setup {
            annotations: &[("bind", "db:postgres")],
            ..Setup::GOOD
        }),
        cause: "is not (yet?) present in the census data",
        remedy: "/postgres, or map another one with the annotation kubesup.dev/bind",
        places: &[Log, Event("Waiting"), Readyz("binds")],
        code: None,
    },
    Mistake {
        done: "a time has no unit",
        how: InPod(Setup {
            annotations: &[("init-timeout", "30")],
            ..Setup::GOOD
        }),
        cause: "is no duration",
        remedy: "write a number with a unit, such as 500ms, 30s, 5m or 1h",
        places: WAITING,
        code: None,
    },
    Mistake {
        done: "a setting has a value that there is not",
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
        done: "an annotation has a typo",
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
        done: "YAML is indented by tabs",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server:\n\tport: 1\n")],
            ..Setup::GOOD
        }),
        cause: "a tab indents this line",
        remedy: "write spaces",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a list is where the program has a table",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("app.yaml", "server: [8080]\n")],
            ..Setup::GOOD
        }),
        cause: "server is a table in the layers below, and an array here",
        remedy: "write a table",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a whole file is named as configuration",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("nginx.conf", "events {}\nhttp {}\n")],
            ..Setup::GOOD
        }),
        cause: "it is a file, and configuration is documents",
        remedy: "name the ConfigMap in the annotation kubesup.dev/templates",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a value does not fit the package's schema",
        how: InPod(Setup {
            annotations: &[("config", "demo")],
            config_map: &[("server.port", "80800")],
            files: &[(
                "config.schema.json",
                r#"{"properties": {"server": {"properties": {"port": {"maximum": 65535}}}}}"#,
            )],
            ..Setup::GOOD
        }),
        cause: "configuration does not fit",
        remedy: "65535",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a template calls a helper that there is not",
        how: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{toJsn cfg}}\n")],
            ..Setup::GOOD
        }),
        cause: "there is no helper toJsn",
        remedy: "did you mean toJson?",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a block of a template is not closed",
        how: InPod(Setup {
            annotations: &[("templates", "demo")],
            config_map: &[("more.conf", "{{#if cfg.greeting}}\nx\n")],
            ..Setup::GOOD
        }),
        cause: "{{#if}} is not closed",
        remedy: "write {{/if}}",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a template needs a value that nobody has set",
        how: InPod(Setup {
            annotations: &[("templates", "demo"), ("strict", "true")],
            config_map: &[("more.conf", "{{cfg.greting}}\n")],
            ..Setup::GOOD
        }),
        cause: "{{cfg.greting}} has no value",
        remedy: "set it, or ask for it with if or default",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a hook has no #! in its first line",
        how: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run", "exec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "its first line does not begin with #!",
        remedy: "begin it with a line such as #!/bin/sh",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "a hook has a name that no hook has",
        how: InPod(Setup {
            annotations: &[("hooks", "demo")],
            config_map: &[("run.sh", "#!/bin/sh\nexec sleep 1000\n")],
            ..Setup::GOOD
        }),
        cause: "there is no hook",
        remedy: "did you mean `run`?",
        places: REJECTED,
        code: None,
    },
    Mistake {
        done: "the image has no such user",
        how: InPod(Setup {
            annotations: &[("user", "nobdy")],
            ..Setup::GOOD
        }),
        cause: "cannot run as nobdy: no such user in /etc/passwd",
        remedy: "add it to the image, or name it by its number",
        places: REJECTED,
        code: None,
    },
];

/// Mistakes in the program or its health check.
const PROGRAMS: &[Mistake] = &[
    Mistake {
        done: "the command is not in the image",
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
        done: "the image is for another kind of machine",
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
        remedy: "or nodes with the label kubernetes.io/arch=s390x",
        places: DOWN,
        code: Some(126),
    },
    Mistake {
        done: "the program puts itself into the background",
        how: InPod(Setup {
            command: &["sh", "-c", "setsid sleep 1000 & exit 0"],
            ..Setup::GOOD
        }),
        cause: "ended with 0 and left 1 process",
        remedy: "run it in the foreground (nginx: -g 'daemon off;')",
        places: &[Log, Readyz("running")],
        code: Some(0),
    },
    Mistake {
        done: "a task is run as a service",
        how: InPod(Setup {
            command: &["true"],
            ..Setup::GOOD
        }),
        cause: "ended with 0 and is started again",
        remedy: "run a task with --once or on-exit: exit",
        places: DOWN,
        code: Some(0),
    },
    Mistake {
        done: "two containers of the Pod want one port",
        how: InPod(Setup {
            command: &[
                "sh",
                "-c",
                "echo 'bind: Address already in use' >&2; exit 1",
            ],
            ..Setup::GOOD
        }),
        cause: "Address already in use",
        remedy: "the containers of a Pod share theirs",
        places: DOWN,
        code: Some(1),
    },
    Mistake {
        done: "the program writes where its container may not",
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
        done: "the container has another user than its files",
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
        done: "the health check asks another port than the program's",
        how: InPod(Setup {
            flags: &[
                ("--health-check", "tcp://127.0.0.1:1"),
                ("--health-check-threshold", "1"),
            ],
            ..Setup::GOOD
        }),
        cause: "port 1: Connection refused",
        remedy: "compare its port with the setting health-check",
        places: &[Log, Event("HealthCritical"), Readyz("healthy")],
        code: None,
    },
    Mistake {
        done: "the health check hangs",
        how: InPod(Setup {
            files: &[("hooks/health-check", "#!/bin/sh\nexec sleep 1000\n")],
            flags: &[("--health-check-timeout", "1s")],
            ..Setup::GOOD
        }),
        cause: "the check took longer than",
        remedy: "let it do less, or set health-check-timeout",
        places: &[Log, Event("HealthUnknown"), Readyz("healthy")],
        code: None,
    },
];

/// Mistakes in kubesup's command line or environment. Startup errors also appear in the termination log.
const CALLS: &[Mistake] = &[
    Mistake {
        done: "the Pod has no token of its service account",
        how: Called(Call {
            words: &["run"],
            environment: &[
                ("KUBERNETES_SERVICE_HOST", "127.0.0.1"),
                ("KUBERNETES_SERVICE_PORT", "1"),
            ],
            ..Call::PLAIN
        }),
        cause: "cannot use the service account",
        remedy: "mount it (automountServiceAccountToken: true)",
        places: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        done: "a flag has a typo",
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
        done: "the program is written where flags of kubesup go",
        how: Called(Call {
            words: &["run", "nginx", "-g", "daemon off;"],
            ..Call::PLAIN
        }),
        cause: "nginx stands where flags of kubesup go",
        remedy: "write kubesup run -- nginx -g 'daemon off;'",
        places: &[Log, TerminationLog],
        code: Some(64),
    },
    Mistake {
        done: "two containers of the Pod have kubesup at one port",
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
        done: "the liveness probe asks what waits for others",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "livenessProbe: {httpGet: {path: /readyz, port: 9631}}",
            ..Call::PLAIN
        }),
        cause: "liveness probe on /readyz: it fails until",
        remedy: "httpGet: {path: /livez, port: 9631}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "a probe asks a port that has no such name",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "readinessProbe: {httpGet: {path: /readyz, port: http}}",
            ..Call::PLAIN
        }),
        cause: "no port of the container is called http",
        remedy: "- {name: http, containerPort: 9631}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "the Service selects other Pods",
        how: Called(Call {
            words: &["check", "-q", "-f", "{folder}"],
            manifest: "readinessProbe: {httpGet: {path: /readyz, port: 9631}}",
            selector: "{app: other}",
            ..Call::PLAIN
        }),
        cause: "its selector does not select this Pod",
        remedy: "labels: {app: other}",
        places: &[Log],
        code: Some(1),
    },
    Mistake {
        done: "the kubeconfig is of a cluster that is no more",
        how: Called(Call {
            words: &["status", "-l", "app=demo"],
            environment: &[("KUBECONFIG", "{folder}/kubeconfig")],
            ..Call::PLAIN
        }),
        cause: "the API server cannot be asked: Connection refused",
        remedy: "/kubeconfig says",
        places: &[Log],
        code: Some(2),
    },
    Mistake {
        done: "kubesup is asked where no supervisor runs",
        how: Called(Call {
            words: &["status", "--root", "{folder}"],
            ..Call::PLAIN
        }),
        cause: "no supervisor answers in",
        remedy: "kubectl exec POD -- kubesup status",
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
    let (_, table) = page.split_once(MARKS.0).expect("the first mark");
    let (table, _) = table.split_once(MARKS.1).expect("the last mark");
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
