//! Runs each recipe in `docs/reference/recipes.md` with the real program, in local mode.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::rules::{BlockKind, files};
use crate::support::image_tool::with_image;
use crate::support::kubesup::{Kubesup, binary};
use crate::support::package::TestDir;
use crate::support::port::Port;
use crate::support::{WAIT_TIMEOUT, network, repository, wait_for, wait_until};

/// A program with a recipe. [`Workload::expand`] replaces the variables in its strings.
struct Program {
    /// The heading of the recipe.
    name: &'static str,
    /// The configuration of the recipe's image.
    image: Value,
    /// Replacements for the image's scripts and paths in the recipe.
    replacements: &'static [(&'static str, &'static str)],
    /// A shell command that prepares the data directory.
    setup: Option<&'static str>,
    /// The name and content of the configuration file. An invalid file has an unknown setting at `$TYPO`.
    file: (&'static str, &'static str),
    /// The program's message for that setting.
    error: &'static str,
    /// A replacement in the file that passes the check, but that the running program refuses.
    refused: Option<(&'static str, &'static str)>,
    /// A request that leaves the connection open, and whose response contains `$VERSION`.
    request: &'static [u8],
}

const HTTP_REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

/// The default of the setting in which `pgbouncer.ini` has the version.
const DEFAULT_VALUE: &str = "DISCARD ALL";

/// The strings that identify a response. Prometheus returns the last one while it starts.
const RESPONSES: [&str; 5] = [
    "version-1",
    "version-2",
    "version-3",
    DEFAULT_VALUE,
    "Service Unavailable",
];

/// Some programs refuse to run as root. In a user namespace, they have another UID but can access the test's files.
const AS_NOBODY: [&str; 3] = ["unshare", "--map-user=65534", "--map-group=65534"];

/// Defines a test for each program, and a test that no recipe lacks a program.
macro_rules! programs {
    ($($test:ident: $program:expr,)*) => {
        $(
            #[test]
            #[ignore = "needs the recipe's program: run make test-system"]
            fn $test() {
                let program = $program;
                if program.recipe().contains("reconfigure: restart") {
                    verify_restarts(&program);
                } else {
                    verify_reloads(&program);
                }
                verify_invalid_file_without_check(&program);
            }
        )*

        #[test]
        fn projects_have_settings_of_charts() {
            $(verify_project(&$program);)*
        }

        #[test]
        fn every_recipe_has_test() {
            let shown: Vec<_> = files(BlockKind::Recipe).into_iter().map(|block| block.text).collect();
            assert_eq!(shown, [$($program.recipe()),*]);
        }
    };
}

programs! {
    nginx: Program {
        name: "nginx",
        image: json!({
            "Entrypoint": ["/docker-entrypoint.sh"], "Cmd": ["nginx", "-g", "daemon off;"],
            "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGQUIT",
        }),
        replacements: &[("/docker-entrypoint.sh, nginx,", "nginx, -e, stderr, -p, $DATA,"), ("nginx -t", "nginx -t -e stderr -p $DATA")],
        setup: None,
        file: ("nginx.conf", "pid pid; error_log stderr; events {}
            $TYPO
            http {
                access_log off; client_body_temp_path tmp; proxy_temp_path tmp;
                fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
                limit_req_zone $binary_remote_addr zone=clients:1m rate=1r/s;
                server { listen 127.0.0.1:$PORT; return 200 $VERSION; }
            }"),
        error: "unknown directive",
        refused: Some(("$binary_remote_addr", "$server_name")),
        request: HTTP_REQUEST,
    },
    haproxy: Program {
        name: "HAProxy",
        image: json!({
            "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
            "User": "haproxy", "StopSignal": "SIGUSR1",
        }),
        replacements: &[("docker-entrypoint.sh, haproxy", "haproxy, -W, -db")],
        setup: None,
        file: ("haproxy.cfg", "global
            maxconn 100
            frontend web
            $TYPO
            mode http
            timeout client 1h
            bind 127.0.0.1:$PORT
            http-request return content-type text/plain string $VERSION"),
        error: "unknown keyword",
        refused: Some(("mode http", "mode http\nbind 192.0.2.1:$PORT")),
        request: HTTP_REQUEST,
    },
    nats: Program {
        name: "NATS",
        image: json!({
            "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["nats-server", "--config", "/etc/nats/nats-server.conf"],
            "ExposedPorts": {"4222/tcp": {}, "6222/tcp": {}, "8222/tcp": {}},
        }),
        replacements: &[("docker-entrypoint.sh, ", "")],
        setup: None,
        file: ("nats-server.conf", "listen: 127.0.0.1:$PORT
            $TYPO
            max_subscriptions: 100
            client_advertise: '$VERSION:4222'"),
        error: "unknown field",
        refused: Some(("max_subscriptions: 100", "max_subscriptions: 200")),
        // The server sends its address to each new client.
        request: b"",
    },
    httpd: Program {
        name: "Apache httpd",
        image: json!({
            "Cmd": ["httpd-foreground"],
            "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGWINCH",
        }),
        replacements: &[("httpd-foreground", "apache2, -DFOREGROUND, -d, $DATA"), ("httpd -t", "apache2 -t -d $DATA")],
        setup: Some("m=/usr/lib/apache2/modules; [ ! -d $UNPACKED$m ] || m=$UNPACKED$m; ln -s $m $DATA"),
        file: ("httpd.conf", "LoadModule mpm_event_module modules/mod_mpm_event.so
            LoadModule alias_module modules/mod_alias.so
            $TYPO
            ServerName localhost
            Listen 127.0.0.1:$PORT
            DefaultRuntimeDir .
            PidFile pid
            ErrorLog /dev/stderr
            KeepAliveTimeout 3600
            Redirect / /$VERSION"),
        error: "Invalid command",
        refused: None,
        request: HTTP_REQUEST,
    },
    pgbouncer: Program {
        name: "PgBouncer",
        image: json!({
            "Entrypoint": ["/entrypoint.sh"], "Cmd": ["/usr/bin/pgbouncer", "/etc/pgbouncer/pgbouncer.ini"],
            "User": "postgres", "ExposedPorts": {"5432/tcp": {}},
        }),
        replacements: &[("/usr/bin/", "")],
        setup: None,
        file: ("pgbouncer.ini", "[pgbouncer]
            listen_addr = 127.0.0.1
            listen_port = $PORT
            unix_socket_dir =
            auth_type = any
            $TYPO
            server_reset_query = $VERSION"),
        error: "config file loading failed",
        refused: None,
        // A startup message for the admin console, and a query.
        request: b"\0\0\0\x18\0\x03\0\0user\0pgbouncer\0\0Q\0\0\0\x10SHOW CONFIG\0",
    },
    prometheus: Program {
        name: "Prometheus",
        image: json!({
            "Entrypoint": ["/bin/prometheus"], "Cmd": ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"],
            "User": "nobody", "ExposedPorts": {"9090/tcp": {}},
        }),
        replacements: &[
            ("/bin/prometheus", "prometheus, --web.listen-address=127.0.0.1:$PORT"),
            ("=/prometheus", "=$DATA"),
        ],
        setup: None,
        file: ("prometheus.yml", "global: {external_labels: {version: $VERSION}, $TYPO}"),
        error: "Error reloading config",
        refused: None,
        request: b"GET /api/v1/status/config HTTP/1.1\r\nHost: localhost\r\n\r\n",
    },
    php_fpm: Program {
        name: "PHP-FPM",
        image: json!({
            "Entrypoint": ["docker-php-entrypoint"], "Cmd": ["php-fpm"],
            "ExposedPorts": {"9000/tcp": {}}, "StopSignal": "SIGQUIT",
        }),
        replacements: &[("docker-php-entrypoint, php-fpm", "php-fpm, -n"), ("php-fpm -t", "php-fpm -n -t")],
        setup: None,
        file: ("php-fpm.conf", "[global]
            daemonize = no
            error_log = /dev/stderr
            [www]
            $TYPO
            listen = 127.0.0.1:$PORT
            pm = static
            pm.max_children = 2
            ping.path = /ping
            ping.response = $VERSION"),
        error: "unknown entry",
        refused: None,
        // FastCGI records: the start of a request, its parameters, their end, and an empty body.
        request: b"\x01\x01\0\x01\0\x08\0\0\0\x01\x01\0\0\0\0\0\
            \x01\x04\0\x01\0\x37\0\0\x0e\x03REQUEST_METHODGET\x0b\x05SCRIPT_NAME/ping\x0f\x01SCRIPT_FILENAME/\
            \x01\x04\0\x01\0\0\0\0\
            \x01\x05\0\x01\0\0\0\0",
    },
    postgresql: Program {
        name: "PostgreSQL",
        image: json!({
            "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"],
            "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT",
        }),
        replacements: &[("docker-entrypoint.sh, ", "")],
        setup: Some("initdb --no-sync --no-locale --auth=trust --username=postgres $DATA"),
        file: ("postgresql.conf", "listen_addresses = '127.0.0.1'
            port = $PORT
            unix_socket_directories = ''
            fsync = off
            $TYPO
            application_name = '$VERSION'"),
        error: "contains errors",
        refused: None,
        // A startup message. The server responds with the session's parameters.
        request: b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0",
    },
    caddy: Program {
        name: "Caddy",
        image: json!({
            "Cmd": ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"],
            "ExposedPorts": {"80/tcp": {}, "443/tcp": {}, "2019/tcp": {}},
        }),
        replacements: &[],
        setup: None,
        file: ("Caddyfile", "{
            admin 127.0.0.1:$ADMIN_PORT
            }
            :$PORT {
            bind 127.0.0.1
            $TYPO
            respond $VERSION
            }"),
        error: "unrecognized directive",
        refused: Some(("bind 127.0.0.1", "bind 192.0.2.1")),
        request: HTTP_REQUEST,
    },
}

fn page() -> String {
    std::fs::read_to_string(repository().join("docs/reference/recipes.md")).expect("the page")
}

impl Program {
    /// Returns the values for a chart.
    fn recipe(&self) -> String {
        self.block("yaml")
    }

    /// Returns the first code block in a language under the program's heading.
    fn block(&self, language: &str) -> String {
        let page = page();
        let (_, rest) = page
            .split_once(&format!("## {}\n", self.name))
            .expect("a recipe");
        let (_, rest) = rest
            .split_once(&format!("```{language}\n"))
            .expect("a block");
        rest.split_once("```").expect("a fence").0.to_owned()
    }

    /// Returns the first word of the program's entry in the table of invalid files.
    fn documented_result(&self) -> String {
        let page = page();
        let mut rows = page.lines().filter_map(|line| line.split_once(" | "));
        let (_, result) = rows
            .find(|(names, _)| names.contains(self.name))
            .expect("a row");
        result
            .chars()
            .take_while(char::is_ascii_alphabetic)
            .collect()
    }
}

/// A Pod with the annotations of a recipe.
struct Workload<'a> {
    program: &'a Program,
    /// The recipe, with the test's programs and ports.
    values: Value,
    manifests: TestDir,
    data: TestDir,
    port: Port,
    admin_port: Port,
}

impl Workload<'_> {
    #[expect(
        clippy::disallowed_methods,
        reason = "the setup command is a child of the test"
    )]
    fn new(program: &Program) -> Workload<'_> {
        let mut workload = Workload {
            program,
            values: Value::Null,
            manifests: TestDir::new(),
            data: TestDir::new(),
            port: Port::reserve(),
            admin_port: Port::reserve(),
        };
        let mut recipe = program.recipe();
        for (from, to) in program.replacements {
            assert!(recipe.contains(from), "{from} is not in {recipe}");
            recipe = recipe.replace(from, to);
        }
        workload.values = serde_yaml::from_str(&workload.expand(&recipe)).expect("YAML");
        // The helpers of `Kubesup` expect this name.
        workload.set("name", "demo");
        workload.set("files", "app");
        workload.set("stability-window", "5s");
        if let Some(setup) = program.setup {
            let output = Command::new(AS_NOBODY[0])
                .args(&AS_NOBODY[1..])
                .args(["sh", "-c", &workload.expand(setup)])
                .env("PATH", network::path())
                .output()
                .expect("unshare, of util-linux");
            assert!(output.status.success(), "{output:?}");
        }
        workload
    }

    fn get(&self, setting: &str) -> Option<&str> {
        self.values["podAnnotations"][format!("kubesup.dev/{setting}")].as_str()
    }

    fn set(&mut self, setting: &str, value: &str) {
        self.values["podAnnotations"][format!("kubesup.dev/{setting}")] = json!(value);
    }

    fn remove(&mut self, setting: &str) {
        let annotations = self.values["podAnnotations"].as_object_mut();
        annotations
            .expect("an object")
            .remove(&format!("kubesup.dev/{setting}"));
    }

    fn expand(&self, text: &str) -> String {
        let unpacked = network::programs().with_file_name("root");
        text.replace("$DATA", &self.data.path().to_string_lossy())
            .replace("$UNPACKED", &unpacked.to_string_lossy())
            .replace("$PORT", &self.port.number().to_string())
            .replace("$ADMIN_PORT", &self.admin_port.number().to_string())
    }

    fn edit(&self, version: &str, typo: &str) {
        self.edit_with(version, ("$TYPO", typo));
    }

    fn edit_with(&self, version: &str, (from, to): (&str, &str)) {
        let (name, text) = self.program.file;
        assert!(text.contains(from), "{from} is not in {text}");
        let text = self
            .expand(&text.replace(from, to))
            .replace("$VERSION", version)
            .replace("$TYPO", "");
        let text: String = text.lines().flat_map(|line| [line.trim(), "\n"]).collect();
        let config_map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "app"}, "data": {name: text},
        });
        self.manifests
            .write("config-map.yaml", &config_map.to_string());
    }

    fn start(&self) -> Kubesup {
        let root = tempfile::tempdir().expect("a root directory");
        let directory = format!("{}/svc/demo", root.path().display());
        let in_root = |value: &Value| value.to_string().replace("/kubesup/svc/app", &directory);
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "app", "annotations": self.values["podAnnotations"]},
            "spec": {"containers": [{"name": "app"}]},
        });
        self.manifests.write("pod.yaml", &in_root(&pod));
        self.edit("version-1", "");

        let command = in_root(&self.values["command"]);
        let command: Vec<&str> = serde_json::from_str(&command).expect("a list");
        let command = command.strip_prefix(&["/kubesup/kubesup", "run", "--"]);
        let mut builder = Kubesup::builder()
            .under(&AS_NOBODY)
            .root(root)
            .manifests(self.manifests.path())
            .command(command.expect("kubesup is the entrypoint"))
            .env("PATH", &network::path());
        for name in ["PGDATA", "XDG_CONFIG_HOME", "XDG_DATA_HOME"] {
            builder = builder.env(name, &self.expand("$DATA"));
        }
        let kubesup = builder.start();
        self.wait_served(&kubesup, "version-1");
        kubesup.wait_ready();
        assert_eq!(status(&kubesup)["warnings"], json!([]));
        kubesup
    }

    /// Sends the request. Returns the first of [`RESPONSES`] that arrives, and the open connection.
    fn query(&self) -> io::Result<(&'static str, TcpStream)> {
        let mut stream = TcpStream::connect(self.port.address())?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(self.program.request)?;
        let (mut reader, mut received) = (io::BufReader::new(stream), Vec::new());
        loop {
            let mut byte = [0];
            reader.read_exact(&mut byte)?;
            received.extend(byte);
            if let Some(found) = RESPONSES
                .iter()
                .find(|text| received.ends_with(text.as_bytes()))
            {
                return Ok((found, reader.into_inner()));
            }
        }
    }

    fn wait_served(&self, kubesup: &Kubesup, expected: &str) -> TcpStream {
        wait_for(expected, WAIT_TIMEOUT, || match self.query() {
            Ok((response, stream)) if response == expected => Ok(stream),
            other => Err((other, kubesup.log())),
        })
    }
}

fn status(kubesup: &Kubesup) -> Value {
    serde_json::from_str(&kubesup.get("/v1/status").1).expect("JSON")
}

/// Waits until a revision has this state.
fn wait_revision(kubesup: &Kubesup, state: &str) {
    let observe = || (status(kubesup)["revisions"].take(), kubesup.log());
    wait_until(state, observe, |(revisions, _)| {
        revisions[state].is_object()
    });
}

/// Waits until the latest revision is applied, and returns it.
fn wait_applied(kubesup: &Kubesup) -> Value {
    let observe = || (status(kubesup), kubesup.log());
    let (mut status, _) = wait_until("the edit is applied", observe, |(status, _)| {
        let revisions = &status["revisions"];
        revisions["applied"]["id"] == revisions["latest"]["id"]
    });
    status["revisions"]["applied"]["id"].take()
}

/// Waits until a reload has failed.
fn wait_refused(workload: &Workload<'_>, kubesup: &Kubesup) {
    match workload.get("reconfigure-confirm") {
        None => kubesup.wait_readyz("failed with status 1"),
        Some(_) => kubesup.wait_readyz("the program did not confirm the reload: waited 10s"),
    };
}

/// Runs the recipe's `init` command. The project must have the settings that the other tests run with the program.
#[expect(clippy::disallowed_methods, reason = "bash is a child of the test")]
fn verify_project(program: &Program) {
    let (dir, file) = (with_image(&program.image), program.file.0);
    dir.write(file, "");
    let script = format!(
        "kubesup() {{ PATH=tools \"$0\" \"$@\"; }}; {}",
        program.block("sh")
    );
    let output = Command::new("bash")
        .args(["-ec", &script])
        .arg(binary())
        .current_dir(dir.path())
        .output()
        .expect("bash");
    assert!(output.status.success(), "{output:?}");
    let manifest = std::fs::read(dir.path().join("app/deployment.yaml")).expect("a manifest");
    let deployment: Value = serde_yaml::from_slice(&manifest).expect("YAML");
    let pod = &deployment["spec"]["template"];
    let annotations = &pod["metadata"]["annotations"];
    assert!(annotations["kubesup.dev/health-check"].is_string(), "{pod}");

    let rendered = format!("/kubesup/svc/app/config/{file}");
    let path = if let Some(link) = annotations["kubesup.dev/link"].as_str() {
        link.split_once('=').expect("FILE=PATH").1
    } else {
        assert!(
            pod["spec"]["containers"][0]["args"]
                .to_string()
                .contains(&rendered),
            "{pod}"
        );
        &rendered
    };
    let chart = program
        .recipe()
        .replace(&format!("/kubesup/svc/app/files/{file}"), path);
    let chart: Value = serde_yaml::from_str(&chart).expect("YAML");
    for (key, value) in chart["podAnnotations"].as_object().expect("annotations") {
        assert_eq!(&annotations[key], value, "{}: {key}", program.name);
    }
}

fn verify_reloads(program: &Program) {
    let workload = Workload::new(program);
    let kubesup = workload.start();
    let pid = kubesup.main_pid();

    workload.edit("version-3", "typo = 1");
    wait_revision(&kubesup, "rejected");
    kubesup.wait_readyz("the check command");
    assert_eq!(workload.query().expect("a response").0, "version-1");

    workload.edit("version-2", "");
    let _idle_client = workload.wait_served(&kubesup, "version-2");
    let applied = wait_applied(&kubesup);

    if let Some(replacement) = program.refused {
        // The failed reload rolls back to the stable revision.
        let stable = || status(&kubesup)["revisions"]["stable"]["id"].take();
        wait_until("the edit is stable", stable, |id| *id == applied);
        workload.edit_with("version-3", replacement);
        wait_refused(&workload, &kubesup);
        assert_eq!(status(&kubesup)["revisions"]["applied"]["id"], applied);
        assert_eq!(workload.query().expect("a response").0, "version-2");

        workload.edit("version-1", "");
        workload.wait_served(&kubesup, "version-1");
        wait_applied(&kubesup);
    }
    assert_eq!(kubesup.main_pid(), pid, "{}", kubesup.log());
}

fn verify_restarts(program: &Program) {
    let workload = Workload::new(program);
    let kubesup = workload.start();
    wait_revision(&kubesup, "stable");

    workload.edit("version-3", "typo = 1");
    wait_revision(&kubesup, "failed");
    let observe = || kubesup.log() + &kubesup.output();
    wait_until("the error is logged", observe, |log| log.contains("typo"));
    let _idle_client = workload.wait_served(&kubesup, "version-1");

    workload.edit("version-2", "");
    workload.wait_served(&kubesup, "version-2");
    wait_applied(&kubesup);
}

fn verify_invalid_file_without_check(program: &Program) {
    let mut workload = Workload::new(program);
    workload.remove("check");
    if workload.get("reconfigure") == Some("restart") {
        workload.set("reconfigure", "signal:HUP");
    }
    let kubesup = workload.start();
    let (pid, applied) = (kubesup.main_pid(), wait_applied(&kubesup));

    workload.edit("version-3", "typo = 1");
    wait_until(
        program.error,
        || kubesup.log() + &kubesup.output(),
        |log| log.contains(program.error),
    );

    let expected = match &*program.documented_result() {
        "Exits" => {
            let exists = || Path::new(&format!("/proc/{pid}")).exists();
            wait_until("the program exits", exists, |exists| !exists);
            return assert!(!kubesup.log().contains("reconfigured the program"));
        }
        "Keeps" | "Reports" => {
            wait_refused(&workload, &kubesup);
            assert_eq!(status(&kubesup)["revisions"]["applied"]["id"], applied);
            "version-1"
        }
        result @ ("Ignores" | "Resets") => {
            wait_revision(&kubesup, "signaled");
            if result == "Resets" {
                DEFAULT_VALUE
            } else {
                "version-1"
            }
        }
        other => panic!("unknown result: {other}"),
    };
    workload.wait_served(&kubesup, expected);
    assert_eq!(kubesup.main_pid(), pid, "{}", kubesup.log());
}

#[test]
#[ignore = "needs nginx: run make test-system"]
#[expect(clippy::disallowed_methods, reason = "sh is a child of the test")]
fn leader_guide_hook_passes_only_valid_staged_file() {
    let blocks = files(BlockKind::Kustomization);
    let hook = blocks.iter().find(|it| it.text.contains("check.conf"));
    let hook = &hook.expect("the leader guide's check hook").text;
    for (directory, staged, error) in [
        ("conf.d", "", None),
        ("conf.d", "typo;", Some("unknown directive")),
        ("http.d", "typo;", Some("does not include")),
    ] {
        let dir = TestDir::new();
        let root = dir.path().display().to_string();
        let main = format!(
            "pid {root}/pid; error_log stderr; events {{}} include {root}/{directory}/*.conf;"
        );
        dir.write("nginx.conf", &main)
            .write(&format!("{directory}/default.conf"), "")
            .write("staged/default.conf", staged);
        let script = hook
            .replace("/etc/nginx", &root)
            .replace("{{pkg.svc_config_path}}", &format!("{root}/staged"));
        let output = Command::new("sh")
            .args(["-c", &script])
            .env("PATH", network::path())
            .output()
            .expect("sh");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), error.is_none(), "{log}");
        assert!(log.contains(error.unwrap_or_default()), "{log}");
    }
}
