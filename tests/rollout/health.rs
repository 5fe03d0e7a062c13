//! Tests how a group responds to HTTP health checks, with the default interval and threshold.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::time::Instant;

use super::assert_outcome;
use super::group::Group;
use super::large::{REPORT_VERBS, SUCCESS};
use crate::support::package::TestDir;

/// How long the program responds to no request after it has loaded the greeting `pausing`.
const PAUSE: Duration = Duration::from_secs(3);

/// The HTTP server of one Pod's program. It responds according to the greeting that the hooks last stored in a file.
struct Server {
    address: SocketAddr,
}

impl Server {
    fn start(loaded: PathBuf, outage: PathBuf) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let request: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                if request == ["STOP"] {
                    return;
                }
                let status = match std::fs::read_to_string(&loaded).as_deref().map(str::trim) {
                    Err(_) => continue,
                    Ok("pausing") if modified(&loaded).elapsed().is_ok_and(|it| it < PAUSE) => {
                        continue;
                    }
                    Ok(greeting) if greeting.starts_with("unhealthy") || outage.exists() => 503,
                    Ok(_) => 200,
                };
                let _ = write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n");
            }
        });
        Server { address }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = TcpStream::connect(self.address).and_then(|mut it| it.write_all(b"STOP"));
    }
}

fn modified(path: &Path) -> SystemTime {
    let metadata = std::fs::metadata(path).expect("a file");
    metadata.modified().expect("a time")
}

#[derive(Clone, Copy)]
enum Reload {
    Hook,
    /// The program forks a worker for each signal, as nginx does. It writes no journal.
    Workers,
}

/// A group whose programs serve HTTP. No reload works after a program has loaded `unhealthy-for-good`.
struct Site {
    group: Group,
    files: TestDir,
    _servers: Vec<Server>,
}

impl Site {
    /// Returns a group that has just become ready. More than two members are a large group.
    fn start(members: u8, window: &str) -> Site {
        Site::start_with(members, window, Reload::Hook)
    }

    fn start_with(members: u8, window: &str, reload: Reload) -> Site {
        let (mut group, files) = (Group::with_low_limit(REPORT_VERBS), TestDir::new());
        let annotations = group.annotations.as_object_mut().expect("annotations");
        annotations.retain(|key, _| !key.contains("health-check"));
        group.annotations["kubesup.dev/stability-window"] = json!(window);

        let directory = files.path().display();
        let loaded = format!("{directory}/{{{{kube.pod.name}}}}");
        let load = format!(
            "read next <{{{{pkg.svc_config_path}}}}/greeting; : >{directory}/loaded-$next\n\
             echo $next >{loaded}.new; mv {loaded}.new {loaded}"
        );
        match reload {
            Reload::Hook => {
                let refuse = format!("grep -q unhealthy-for-good {loaded} && exit 1");
                group.extend_hook("reconfigure", &format!("{refuse}\n{load}"));
            }
            Reload::Workers => {
                group = group.with_reload_signal();
                group.annotations["kubesup.dev/reconfigure-confirm"] = json!("workers");
                let worker = format!("(read line <{loaded}.fifo) &");
                let program = format!(
                    "mkfifo {loaded}.fifo\ntrap '{load}; {worker}' HUP\n{worker}\nwhile :; do wait; done"
                );
                group.extend_hook("run", &program);
            }
        }
        group.extend_hook("run", &load);

        group.deploy(members.into());
        let start = |number| {
            let path = |name: &str| files.path().join(name);
            let server = Server::start(path(&format!("demo-{number}")), path("outage"));
            let flag: &str = format!("--health-check=http://{}/", server.address).leak();
            group.arguments = vec![flag].leak();
            group.create_pod(number);
            server
        };
        let servers = (0..members).map(start).collect();
        group.finish_update();
        group.until("every Pod is ready", ready, |it| {
            *it == usize::from(members)
        });
        Site {
            group,
            files,
            _servers: servers,
        }
    }

    fn stable(members: u8, window: &str) -> Site {
        let mut site = Site::start(members, window);
        assert_outcome(&site.group.wait("3m"), 0, SUCCESS);
        site
    }

    /// Returns when a program last loaded this greeting.
    fn loaded_at(&self, greeting: &str) -> SystemTime {
        modified(&self.files.path().join(format!("loaded-{greeting}")))
    }

    /// Asserts that a harmful edit fails, and that its errors end before the checks of the window would find them.
    fn assert_quick_rollback(&mut self) {
        self.group.edit("unhealthy");
        assert_outcome(&self.group.wait("3m"), 1, "503");
        let began = self.loaded_at("unhealthy");
        let old = self.files.path().join("loaded-old");
        let harm = |_: &Group| modified(&old).duration_since(began).ok();
        self.group.until("the rollback", harm, Option::is_some);
        let harm = harm(&self.group).expect("a rollback");
        // Those checks need 4 seconds. A busy machine can exceed the one second that the simulation asserts.
        assert!(harm < Duration::from_secs(3), "{harm:?}");
    }

    /// Fails every health check for 7 seconds, and asserts that the Pods stay ready. The settings tolerate 10 seconds.
    fn assert_survives_outage(&mut self) {
        let (start, members) = (Instant::now(), self.group.pods.len());
        self.files.write("outage", "");
        let outage = self.files.path().join("outage");
        self.group.until("the outage is over", ready, |ready| {
            assert_eq!(*ready, members, "after {:?}", start.elapsed());
            if start.elapsed() > Duration::from_secs(7) {
                let _ = std::fs::remove_file(&outage);
            }
            start.elapsed() > Duration::from_secs(13)
        });
    }
}

fn ready(group: &Group) -> usize {
    let is_ready = |it: &&u8| matches!(group.kubesup(**it).try_get("/readyz"), Ok((200, _)));
    group.pods.keys().filter(is_ready).count()
}

fn check_failed_rollback(members: u8) {
    let mut site = Site::stable(members, "5s");
    let group = &mut site.group;
    group.edit("unhealthy-for-good");
    let canary = group.wait_for_canary("unhealthy-for-good");
    group.expect_journal(canary, &["old", "unhealthy-for-good", "old"]);
    assert_outcome(&group.wait("3m"), 1, "503");
    group.edit("old");
    assert_outcome(&group.wait("3m"), 0, SUCCESS);
    assert_eq!(group.loads("old"), usize::from(members) + 1);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_rollback_restarts_only_member() {
    check_failed_rollback(1);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn failed_rollback_restarts_canary_of_large_group() {
    check_failed_rollback(3);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn new_pods_stay_ready_in_short_outage() {
    Site::start(2, "30s").assert_survives_outage();
}

#[test]
#[ignore = "needs an API server: run make test"]
fn pods_stay_ready_in_short_outage_of_last_window() {
    let mut site = Site::stable(2, "8s");
    site.group.edit("new");
    site.group.expect_running("new");
    site.assert_survives_outage();
}

fn check_harmful_reload(members: u8) {
    let mut site = Site::stable(members, "5s");
    site.assert_quick_rollback();
    assert_eq!(site.group.loads("unhealthy"), 1);
    site.group.edit("pausing");
    assert_outcome(&site.group.wait("3m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn only_member_leaves_errors_quickly_and_may_pause() {
    check_harmful_reload(1);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn large_group_leaves_errors_quickly_and_may_pause() {
    check_harmful_reload(3);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn program_with_workers_leaves_errors_quickly_and_may_pause() {
    let mut site = Site::start_with(1, "5s", Reload::Workers);
    assert_outcome(&site.group.wait("3m"), 0, SUCCESS);
    site.assert_quick_rollback();
    site.group.edit("pausing");
    assert_outcome(&site.group.wait("3m"), 0, SUCCESS);
}

#[test]
#[ignore = "needs an API server: run make test"]
fn commands_name_probe_that_lengthens_window() {
    const WINDOW: &str =
        "3s instead of 1s, because the liveness probe of container demo can take 3s to fail";
    let mut group = Group::empty();
    group.container["livenessProbe"] =
        json!({"tcpSocket": {"port": 80}, "periodSeconds": 1, "failureThreshold": 2});
    group.deploy(1);
    group.create_pod(0);
    group.finish_update();
    group.settle("Complete", "old");
    group.edit("new");
    let waited = group.wait("3m");
    assert_outcome(&waited, 0, &format!("the stability window is {WINDOW}\n"));
    assert_outcome(
        &group.command(&["status"]),
        0,
        &format!("window    {WINDOW}\n"),
    );
    let status = group.kubesup(0).run_subcommand(&["status", "-o", "wide"]);
    assert_outcome(&status, 0, &format!("window      {WINDOW}\n"));
}
