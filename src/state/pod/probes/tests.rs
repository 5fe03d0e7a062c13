use kubesup_settings::{Key, Layer, Layers, Origin, load, resolve};
use serde_json::{Value, json};

use super::*;

const HTTP: &str = "http://pod-ip:80/live";

/// Returns the probes of a Pod in which kubesup runs in the first container.
fn probes(containers: &[Value]) -> Probes {
    let pod = json!({"spec": {"terminationGracePeriodSeconds": 300, "containers": containers}});
    let own = serde_json::from_value(containers[0].clone()).expect("a container");
    Probes::of(&serde_json::from_value(pod).expect("a Pod"), &own)
}

fn settings(check: &str) -> Settings {
    let flags = Layer::new(Origin::Flag)
        .with(Key::StabilityWindow, "10s")
        .with(Key::HealthCheck, check);
    let layers = Layers {
        below_pod: vec![load::defaults()],
        above_pod: vec![flags],
    };
    resolve(&layers, None).expect("settings")
}

fn web(liveness: &Value) -> Value {
    json!({
        "name": "web", "ports": [{"name": "http", "containerPort": 80}], "env": [{"name": "PORT", "value": "80"}],
        "livenessProbe": liveness, "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
    })
}

fn exec(command: &[&str]) -> Value {
    json!({"exec": {"command": command}})
}

fn wrapped(arguments: &[&str]) -> Value {
    exec(&[&["/kubesup/kubesup", "probe"], arguments].concat())
}

#[test]
fn probe_command_tests_kubesup_only_in_own_container() {
    let probed = |name, probe| json!({"name": name, "readinessProbe": probe});
    for (own, expected) in [
        (wrapped(&["/readyz"]), [false, true]),
        (wrapped(&["--root", "/a", "/readyz"]), [false, true]),
        (wrapped(&["--root", "/readyz", HTTP]), [true, true]),
        (wrapped(&["exec:get /readyz"]), [true, true]),
        (exec(&["agent", "probe", "/readyz"]), [true, true]),
    ] {
        let all = probes(&[probed("a", own), probed("b", wrapped(&["/readyz"]))]).all;
        let found: Vec<_> = all.iter().map(|it| it.timing.tests_program(None)).collect();
        assert_eq!(found, expected);
    }
}

#[test]
fn pre_stop_hook_delays_only_liveness_verdict() {
    for (hook, liveness) in [
        (json!(null), 31),
        (json!({"sleep": {"seconds": 5}}), 36),
        (json!({"exec": {"command": ["sleep", "15"]}}), 61),
        (json!({"httpGet": {"port": 80}}), 61),
    ] {
        let container = json!({"name": "a", "readinessProbe": {}, "livenessProbe": {}, "lifecycle": {"preStop": hook}});
        let all = probes(&[container]).all;
        let times: Vec<_> = all.iter().map(|it| it.time_to_fail().as_secs()).collect();
        assert_eq!(times, [31, liveness], "{hook}");
    }
}

#[test]
fn only_probe_with_other_request_lengthens_window() {
    let get = |field: &str, value: Value| {
        let mut probe = json!({"httpGet": {"port": "http", "path": "/live"}});
        probe["httpGet"][field] = value;
        probe
    };
    let tcp = |port: u16| json!({"tcpSocket": {"port": port}});
    let same = [
        (HTTP, get("scheme", json!("HTTP"))),
        (HTTP, get("path", json!("live"))),
        ("http://pod-ip:80", get("path", json!(null))),
        ("https://pod-ip:80/live", get("scheme", json!("HTTPS"))),
        (HTTP, tcp(80)),
        ("tcp://pod-ip:80", tcp(80)),
        ("exec:sh -c 'a $(b)'", exec(&["sh", "-c", "a $(b)"])),
        (HTTP, wrapped(&["--timeout", "1s", HTTP])),
        (HTTP, wrapped(&["tcp://pod-ip:80"])),
        ("exec:a b", wrapped(&[r#"exec:["a", "b"]"#])),
        ("exec:ping 80", exec(&["ping", "$(PORT)"])),
        ("exec:sh -c 'a $B'", wrapped(&["exec:sh -c 'a $$B'"])),
        // This probe tests only kubesup.
        (HTTP, wrapped(&["http://pod-ip:9631/livez"])),
    ];
    let other = [
        (HTTP, get("path", json!("/"))),
        (HTTP, get("port", json!(81))),
        (HTTP, get("scheme", json!("HTTPS"))),
        (HTTP, get("host", json!("10.0.0.9"))),
        (
            HTTP,
            get("httpHeaders", json!([{"name": "Host", "value": "a"}])),
        ),
        ("http://localhost:80/live", get("port", json!(80))),
        ("tcp://pod-ip:80", get("port", json!(80))),
        (HTTP, tcp(81)),
        (HTTP, json!({"tcpSocket": {"port": 80, "host": "10.0.0.9"}})),
        (HTTP, json!({"grpc": {"port": 80}})),
        ("exec:ping $(PORT)", exec(&["ping", "$(PORT)"])),
        (HTTP, wrapped(&["http://pod-ip:80/"])),
    ];
    for (cases, expected) in [(&same[..], None), (&other[..], Some(36))] {
        for (check, probe) in cases {
            let window = probes(&[web(probe)]).longer_window(&settings(check), Duration::ZERO);
            let seconds = window.map(|it| it.length.as_secs());
            assert_eq!(seconds, expected, "{check} {probe}");
        }
    }
}

#[test]
fn same_request_of_other_container_lengthens_window() {
    let probe = json!({"httpGet": {"port": 80, "path": "/live"}, "periodSeconds": 200});
    let sidecar = json!({"name": "proxy", "readinessProbe": probe});
    let window = probes(&[web(&probe), sidecar]).longer_window(&settings(HTTP), Duration::ZERO);
    assert_eq!(
        window.expect("a window").to_string(),
        "300s instead of 10s, because the readiness probe of container proxy can take 601s to fail"
    );
}

#[test]
fn check_that_misses_probe_timeout_lengthens_window() {
    let with_timeout = |mut probe: Value| {
        probe["timeoutSeconds"] = json!(5);
        probe
    };
    let get = json!({"httpGet": {"port": 80, "path": "/live"}});
    for (probe, limit) in [
        (get.clone(), Duration::from_secs(1)),
        (with_timeout(get.clone()), Duration::from_secs(5)),
        (with_timeout(wrapped(&[HTTP])), Duration::from_secs(1)),
        (
            with_timeout(wrapped(&[HTTP, "--timeout=2s"])),
            Duration::from_secs(2),
        ),
        (wrapped(&["--timeout", "2s", HTTP]), Duration::from_secs(1)),
        (json!({"tcpSocket": {"port": 80}}), Duration::MAX),
    ] {
        let window = |slowest| probes(&[web(&probe)]).longer_window(&settings(HTTP), slowest);
        let in_time = limit.saturating_sub(Duration::from_millis(1));
        assert_eq!(window(in_time), None, "{probe}");
        assert!(window(limit).is_some(), "{probe}");
    }
    let window = probes(&[web(&get)]).longer_window(&settings(HTTP), Duration::MAX);
    assert_eq!(
        window.expect("a window").to_string(),
        "36s instead of 10s, because a health check failed or was slow, and the liveness probe of container web can \
         take 36s to fail, including the preStop hook"
    );
}

#[test]
fn startup_time_is_longer_of_startup_probe_and_liveness_delay() {
    for (startup, delay, expected) in [
        (json!(null), 0, 0),
        (
            json!({"failureThreshold": 60, "initialDelaySeconds": 9}),
            30,
            610,
        ),
        (json!({}), 900, 900),
    ] {
        let container = json!({"name": "a", "startupProbe": startup, "livenessProbe": {"initialDelaySeconds": delay}});
        assert_eq!(probes(&[container]).startup_time.as_secs(), expected);
    }
}
