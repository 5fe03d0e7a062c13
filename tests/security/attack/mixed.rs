//! Attacks a group that has a leader with idle connections, an unread log, hostile ConfigMaps, a forged Lease and a
//! faulty API server proxy, all concurrently. All traffic stays on the loopback interface.
#![expect(
    clippy::disallowed_methods,
    reason = "probe latency and attack duration are measured in real time"
)]

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};

use super::{Probes, duration, is_long};
use crate::config::slow_rendering::{SLOW, loop_values};
use crate::leader::group::{Group, LEASE, Member, TERM, Timing, rules};
use crate::support::api_server::User;
use crate::support::kubesup::{Kubesup, http_get_with_long_timeout};
use crate::support::timing::{delays, time_without_cpu_wait};
use crate::support::{WAIT_TIMEOUT, wait_for, wait_until};

/// Returns ConfigMap data with a template that is too slow, too large or invalid.
fn hostile(number: usize) -> Value {
    let text = match number % 5 {
        0 => SLOW.to_owned(),
        1 => format!(
            "{}{}",
            "{{#with (strConcat this this)}}".repeat(40),
            "{{/with}}".repeat(40)
        ),
        2 => "{{#each cfg.all}}".repeat(400),
        3 => "{{> nobody}}{{cfg.".to_owned(),
        _ => format!("{{{{toJson @root}}}}{}", "\u{1b}[2J\r\n".repeat(1000)),
    };
    // A partial cycle is rejected before rendering. Include it only sometimes, or the other templates would never run.
    let part = if number % 7 == 6 {
        "{{> part}}{{> part}}"
    } else {
        ""
    };
    json!({"slow.conf": format!("{text}\n{number}"), "part": part})
}

/// Returns hostile values in rotation: thousands of invalid documents, a deeply nested document, or no values.
fn hostile_values(number: usize) -> Value {
    match number % 4 {
        1 => (0..5_000)
            .map(|key| (format!("{key}.toml"), "= ["))
            .collect(),
        2 => json!({"deep.json": "[".repeat(50_000)}),
        _ => json!({}),
    }
}

/// Returns a Lease patch as an attacker with write permission might send it.
fn forged(number: usize, term: u64) -> Value {
    let holder = match number % 4 {
        0 => "$(touch $PWNED)/demo/u/n".to_owned(),
        1 => "demo-9/demo/u-9/n".to_owned(),
        2 => "\u{1b}]0;x\u{7}\nforged line".to_owned(),
        _ => String::new(),
    };
    json!({"spec": {"holderIdentity": holder, "leaseTransitions": term}})
}

/// A TCP proxy between a member and the API server. In a faulty mode, it closes existing connections and sends garbage
/// or no response.
struct Proxy {
    port: u16,
    mode: Arc<AtomicU16>,
}

const FORWARD: u16 = 0;
const GARBAGE: u16 = 1;
const SILENT: u16 = 2;

impl Proxy {
    fn start(server: u16) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        let mode = Arc::new(AtomicU16::new(FORWARD));
        let shared_mode = Arc::clone(&mode);
        // The thread runs until the test process exits.
        std::thread::spawn(move || {
            for client in listener.incoming().filter_map(Result::ok) {
                match shared_mode.load(Ordering::Relaxed) {
                    FORWARD => forward(client, server, Arc::clone(&shared_mode)),
                    GARBAGE => {
                        let mut client = client;
                        let _ = client.write_all(b"HTTP/1.1 200 OK\r\ncontent-type: text/html\r\n\r\n<html>captive portal</html>");
                    }
                    _ => {
                        let shared_mode = Arc::clone(&shared_mode);
                        std::thread::spawn(move || {
                            while shared_mode.load(Ordering::Relaxed) == SILENT {
                                std::thread::sleep(POLL_INTERVAL);
                            }
                            drop(client);
                        });
                    }
                }
            }
        });
        Proxy { port, mode }
    }

    fn set(&self, mode: u16) {
        self.mode.store(mode, Ordering::Relaxed);
    }
}

/// The journal entry that a program writes if it detects a second leader.
const SECOND_LEADER: &str = "TWO";
/// Ten edits per second.
const BETWEEN_EDITS: Duration = Duration::from_millis(100);
/// The polling interval of the attack threads.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Copies bytes in both directions until a side closes or the proxy enters a faulty mode.
fn forward(client: TcpStream, server: u16, mode: Arc<AtomicU16>) {
    let Ok(server) = TcpStream::connect(("127.0.0.1", server)) else {
        return;
    };
    for (mut from, mut to) in [
        (
            client.try_clone().expect("a socket"),
            server.try_clone().expect("a socket"),
        ),
        (server, client),
    ] {
        let mode = Arc::clone(&mode);
        from.set_read_timeout(Some(POLL_INTERVAL))
            .expect("a timeout");
        std::thread::spawn(move || {
            let mut bytes = [0; 16 * 1024];
            while mode.load(Ordering::Relaxed) == FORWARD {
                match from.read(&mut bytes) {
                    Ok(0) => break,
                    Ok(read) if to.write_all(&bytes[..read]).is_err() => break,
                    Err(error)
                        if !matches!(
                            error.kind(),
                            std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut
                        ) =>
                    {
                        break;
                    }
                    Ok(_) | Err(_) => {}
                }
            }
            let _ = to.shutdown(Shutdown::Both);
            let _ = from.shutdown(Shutdown::Both);
        });
    }
}

/// Spawns a thread that repeats a step until the attack ends.
fn attack(
    done: &Arc<AtomicBool>,
    mut step: impl FnMut(usize) + Send + 'static,
    delay: Duration,
) -> JoinHandle<()> {
    let done = Arc::clone(done);
    std::thread::spawn(move || {
        for number in 0.. {
            if done.load(Ordering::Relaxed) {
                return;
            }
            step(number);
            std::thread::sleep(delay);
        }
    })
}

/// Holds up to 300 connections that are silent, send incomplete requests or never read.
fn idlers(done: &Arc<AtomicBool>, address: String) -> JoinHandle<()> {
    let mut held = Vec::new();
    attack(
        done,
        move |number| {
            if let Ok(mut stream) = TcpStream::connect(&address) {
                let _ = stream.set_nonblocking(true);
                let _ = match number % 3 {
                    0 => Ok(()),
                    1 => stream.write_all(b"GET /readyz HTTP/1.1\r\nx-a: "),
                    _ => stream.write_all(b"GET /v1/history HTTP/1.1\r\nhost: a\r\n\r\n"),
                };
                held.push(stream);
            }
            if held.len() > 300 {
                drop(held.drain(..50));
            }
        },
        Duration::from_millis(5),
    )
}

/// Sends liveness probes until the attack ends.
fn prober(done: &Arc<AtomicBool>, address: String, pid: u32) -> JoinHandle<Probes> {
    let done = Arc::clone(done);
    std::thread::spawn(move || {
        let mut probes = Probes::default();
        while !done.load(Ordering::Relaxed) {
            let (response, took) =
                time_without_cpu_wait(pid, || http_get_with_long_timeout(&address, "/livez"));
            assert!(matches!(response, Ok((200, _))), "{response:?}");
            probes.add(took);
            std::thread::sleep(POLL_INTERVAL);
        }
        probes
    })
}

/// Returns a value from `/proc/PID/status`, in KiB.
fn memory(pid: u32, line: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let found = status.lines().find_map(|found| found.strip_prefix(line));
    let digits = found.and_then(|rest| rest.trim_start_matches(':').split_whitespace().next());
    digits
        .and_then(|digits| digits.parse().ok())
        .expect("the process is running and reports its memory")
}

/// Starts a member behind a proxy, with its log going to a pipe that is never read.
fn member(group: &Group, number: u8, proxy: &Proxy, dir: &Path) -> Member {
    let stalled = dir.join(format!("stalled-{number}"));
    pipe(&stalled);
    let server = group.namespace.server();
    let kubeconfig =
        std::fs::read_to_string(server.kubeconfig(User::Kubesup)).expect("a kubeconfig");
    let own = kubeconfig.replace(&format!(":{}", server.port()), &format!(":{}", proxy.port));
    let path = dir.join(format!("kubeconfig-{number}"));
    std::fs::write(&path, own).expect("a kubeconfig");
    let stalled = stalled.display().to_string();
    let script = format!("exec \"$0\" \"$@\" 2<>'{stalled}' 1>&2");
    let builder = Kubesup::builder()
        .flag("--kubeconfig", &path.display().to_string())
        .env("POD_NAMESPACE", group.namespace.name())
        .under(&["sh", "-c", &script])
        .env("PWNED", &dir.join("pwned").display().to_string())
        .env("KUBESUP_LOG", "debug");
    group.start_unread(number, builder)
}

/// Creates a FIFO. A process that opens it with the shell's `<>` can fill it, because no reader drains it.
fn pipe(path: &Path) {
    use rustix::fs::{CWD, FileType, Mode, mknodat};
    mknodat(CWD, path, FileType::Fifo, Mode::RWXU, 0).expect("a pipe");
}

#[test]
#[ignore = "needs an API server: run make test-exhaustive"]
fn group_survives_combined_attack() {
    let group = Group::with(
        Timing::Tight,
        &json!({"kubesup.dev/templates": "slow", "kubesup.dev/config": "values"}),
    );
    group.package.write("default.toml", &loop_values());
    // The leader holds a file lock and records any conflict. Each role change restarts the program.
    let lock = group.package.path().join("lock");
    let lock = lock.display();
    group.hook(
        "run",
        &format!(
            "role=$(cat {{{{pkg.svc_config_path}}}}/role)\nyes noise >&2 &\nnote starts $role\ncase $role in leads*)\n\
             flock -n {lock} true || note {SECOND_LEADER}\nexec flock -F {lock} sleep 1000;;\nesac\nexec sleep 1000\n"
        ),
    );
    group.hook("post-stop", ": \"{{kube.leader.holder}}\"\n");
    std::fs::remove_file(group.package.path().join("hooks/reconfigure")).expect("a hook");
    let mut permissions = rules().as_array().expect("rules").clone();
    permissions
        .push(json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}));
    group.namespace.role(permissions.into());
    group
        .namespace
        .config_map("slow", json!({"slow.conf": "quick"}));
    group.namespace.config_map("values", json!({}));
    let dir = tempfile::tempdir().expect("a directory");
    let proxies = [0, 1].map(|_| Proxy::start(group.namespace.server().port()));
    group.pod(0);
    group.pod(1);
    let mut members = vec![member(&group, 0, &proxies[0], dir.path())];
    group.wait(&members[0], "starts leads 1");
    members.push(member(&group, 1, &proxies[1], dir.path()));
    group.wait(&members[1], "starts follows");

    let done = Arc::new(AtomicBool::new(false));
    let mut attackers: Vec<JoinHandle<()>> = Vec::new();
    let mut probers = Vec::new();
    for member in &members {
        let address = member.kubesup.address().to_owned();
        attackers.push(idlers(&done, address.clone()));
        probers.push(prober(&done, address, member.kubesup.pid()));
    }
    let (began, mut peak) = (Instant::now(), [0, 0]);
    let mut number = 0;
    // Make ten edits per second and switch the proxy modes. Forge the Lease every 6 s, which leaves time for an
    // election.
    while began.elapsed() < duration() {
        group.namespace.config_map("slow", hostile(number));
        if number % 10 == 0 {
            group
                .namespace
                .config_map("values", hostile_values(number / 10));
        }
        if number % 60 == 10 {
            // No member can acquire the Lease after the maximum term, so use that term only near the end.
            let is_late = began.elapsed() + Duration::from_secs(10) > duration();
            let term = if is_late {
                2_147_483_647
            } else {
                group.holder().1 + 100
            };
            group.edit(&forged(number / 60, term));
        }
        if number % 15 == 0 {
            proxies[0].set([FORWARD, GARBAGE, FORWARD, SILENT][number / 15 % 4]);
            proxies[1].set([SILENT, FORWARD, GARBAGE, FORWARD][number / 15 % 4]);
        }
        for (peak, member) in peak.iter_mut().zip(&members) {
            *peak = memory(member.kubesup.pid(), "RssAnon").max(*peak);
        }
        number += 1;
        std::thread::sleep(BETWEEN_EDITS);
    }
    restore_watches(&group, &members, &proxies);
    let limit = valid_edit_limit(&group, &members);
    apply_final_edits(&group, &members);
    done.store(true, Ordering::Relaxed);
    let took = time_edit(&group, &members, json!({"slow.conf": "good"}), |kubesup| {
        let read = || kubesup.read("config/slow.conf");
        wait_until("the valid edit is rendered", read, |text| text == "good");
    });
    assert!(took < limit, "{took:?}, with a limit of {limit:?}");
    for attacker in attackers {
        attacker.join().expect("an attacker");
    }
    for prober in probers {
        prober
            .join()
            .expect("every probe succeeds in time")
            .finish();
    }
    for (peak, member) in peak.iter().zip(&members) {
        assert!(*peak < 64 * 1024, "{}: {peak} KiB", member.pod);
        if is_long() {
            let all = memory(member.kubesup.pid(), "VmHWM");
            assert!(all < 64 * 1024, "{}: {all} KiB", member.pod);
        }
    }

    assert_leader_is_elected(&group, &members);
    assert_clean_shutdown(&group, &mut members, &proxies);
    assert!(
        !dir.path().join("pwned").exists(),
        "a shell executed injected text"
    );
    let journal = group.journal();
    assert!(
        !journal.iter().any(|entry| entry.message == SECOND_LEADER),
        "two simultaneous leaders: {journal:#?}"
    );
}

/// Restores the proxies first, because a member that receives garbage backs off and misses edits. The connection flood,
/// the stalled log and the forged Lease remain.
fn restore_watches(group: &Group, members: &[Member], proxies: &[Proxy]) {
    let (values, slow) = (
        json!({"a.toml": "seen = 1"}),
        json!({"slow.conf": "seen {{cfg.seen}}"}),
    );
    group.namespace.config_map("values", values);
    group.namespace.config_map("slow", slow);
    for proxy in proxies {
        proxy.set(FORWARD);
    }
    for member in members {
        wait_until(
            "the member sees both ConfigMaps again",
            || member.kubesup.read("config/slow.conf"),
            |text| text == "seen 1",
        );
    }
}

/// Returns how long the members may take to render a valid edit after the attack.
///
/// In the long variant, that edit may wait for one runaway render, but not for two. The duration of such a render
/// depends on the CPU, so it is measured in the same run.
fn valid_edit_limit(group: &Group, members: &[Member]) -> Duration {
    if !is_long() {
        return Duration::from_secs(1);
    }
    2 * time_edit(group, members, json!({"slow.conf": SLOW}), |kubesup| {
        kubesup.wait_readyz("loop iterations");
    })
}

fn apply_final_edits(group: &Group, members: &[Member]) {
    // This template is rejected immediately. When a member reports it, no older render is pending.
    group
        .namespace
        .config_map("slow", json!({"slow.conf": "{{last_blow 1}}"}));
    for member in members {
        member.kubesup.wait_readyz("last_blow");
    }
    if is_long() {
        // Worst case: the valid edit waits for a render that reaches the block limit, which takes seconds in an
        // unoptimized build.
        group.namespace.config_map("slow", hostile(0));
        std::thread::sleep(BETWEEN_EDITS);
    }
}

/// Edits the templates, and returns the total time that `wait` takes for all members.
fn time_edit(group: &Group, members: &[Member], data: Value, wait: impl Fn(&Kubesup)) -> Duration {
    let mut total = Duration::ZERO;
    group.namespace.config_map("slow", data);
    for Member { kubesup, .. } in members {
        // The render thread shares the CPUs with the attackers and the other member.
        let render_delay = || delays(kubesup.pid(), |thread| thread == "render");
        let before = render_delay();
        let ((), took) = time_without_cpu_wait(kubesup.pid(), || wait(kubesup));
        total += took.saturating_sub(render_delay().saturating_sub(before));
    }
    total
}

/// Recreates the Lease, as an administrator would, and waits for a new leader.
fn assert_leader_is_elected(group: &Group, members: &[Member]) {
    let last = group.journal().len();
    group.namespace.delete::<Lease>(LEASE);
    group
        .namespace
        .put::<Lease>(json!({"metadata": {"name": LEASE}}));
    for member in members {
        member.kubesup.wait_readyz("[+]watches ok");
    }
    wait_for("a leader is elected", WAIT_TIMEOUT, || {
        let journal = group.journal();
        let elected = journal[last..]
            .iter()
            .any(|entry| entry.leader_term().is_some());
        if elected { Ok(()) } else { Err(journal) }
    });
}

/// Sends `SIGTERM` during an endless render, an API server outage and a connection flood.
fn assert_clean_shutdown(group: &Group, members: &mut [Member], proxies: &[Proxy]) {
    let done = Arc::new(AtomicBool::new(false));
    let flood = |member: &Member| idlers(&done, member.kubesup.address().to_owned());
    let attackers: Vec<_> = members.iter().map(flood).collect();
    group.namespace.config_map("slow", hostile(0));
    for (proxy, mode) in proxies.iter().zip([SILENT, GARBAGE]) {
        proxy.set(mode);
    }
    let began = Instant::now();
    for member in members.iter() {
        member.kubesup.signal(TERM);
    }
    let codes: Vec<_> = members
        .iter_mut()
        .map(|member| member.kubesup.wait_exit())
        .collect();
    assert!(
        began.elapsed() < Duration::from_secs(30),
        "shutdown exceeded the grace period"
    );
    done.store(true, Ordering::Relaxed);
    for attacker in attackers {
        attacker.join().expect("an attacker");
    }
    assert_eq!(codes, [0, 0]);
}
