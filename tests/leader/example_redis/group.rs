//! Runs three members of `examples/redis` as a StatefulSet would, each with its own IP address.

use std::path::PathBuf;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Pod, PodStatus, ServiceAccount};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube::api::ListParams;
use rustix::process::{Pid, Signal};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::client::{PORT, Redis};
use crate::support::api_server::ApiServer;
use crate::support::kubesup::Kubesup;
use crate::support::namespace::Namespace;
use crate::support::network::path;
use crate::support::package::TestDir;
use crate::support::{SETUP_TIMEOUT, block_on, repository, wait_for};

pub const MEMBERS: u8 = 3;
const TERM: i32 = 15;
const KILL: i32 = 9;

pub fn address(number: u8) -> String {
    format!("10.213.0.{}", number + 1)
}

fn name(number: u8) -> String {
    format!("redis-{number}")
}

fn example() -> PathBuf {
    repository().join("examples/redis")
}

fn objects(file: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(example().join(file)).expect("a file");
    serde_yaml::Deserializer::from_str(&text)
        .map(|document| Value::deserialize(document).expect("an object"))
        .collect()
}

/// Returns the object of this kind from a file of the example.
fn object(file: &str, kind: &str) -> Value {
    let mut objects = objects(file).into_iter();
    objects
        .find(|object| object["kind"] == kind)
        .expect("the object exists")
}

enum Member {
    Running(Kubesup),
    /// A stopped member, with its volume.
    Down(TempDir),
}

pub struct Group {
    pub namespace: Namespace<'static>,
    /// A copy of the example.
    package: TestDir,
    adapt_pod: fn(&mut Value),
    members: Vec<Option<Member>>,
}

/// Finds the leader as the write Service does: by label, among the ready Pods.
pub struct Finder(Api<Pod>);

impl Finder {
    /// Returns the addresses of the selected Pods. A dead leader is included until its Pod is marked as not ready.
    pub fn leaders(&self) -> Vec<String> {
        let leaders = ListParams::default().labels(&labels());
        let Ok(found) = block_on(self.0.list(&leaders)) else {
            return Vec::new();
        };
        let is_ready = |status: &PodStatus| {
            let mut conditions = status.conditions.iter().flatten();
            conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
        };
        let statuses = found.items.into_iter().filter_map(|pod| pod.status);
        let ready = statuses.filter(is_ready);
        ready.filter_map(|status| status.pod_ip).collect()
    }
}

/// Returns the label selector of the write Service.
fn labels() -> String {
    let service = objects("services.yaml")
        .into_iter()
        .find(|object| object["metadata"]["name"] == "redis-leader")
        .expect("the Service exists");
    let selector = service["spec"]["selector"].as_object().expect("a selector");
    let label =
        |(key, value): (&String, &Value)| format!("{key}={}", value.as_str().expect("a string"));
    selector.iter().map(label).collect::<Vec<_>>().join(",")
}

impl Group {
    /// Starts all three members with the example's settings.
    pub fn start() -> Group {
        Group::create(&[], |_| {})
    }

    /// Adds files to the package, and shortens failovers. Each file is a path and its content. The leader also steps
    /// down if the API server stalls for 2 s, so the test must not expect a specific leader.
    pub fn start_with_short_lease(files: &[(&str, &str)]) -> Group {
        Group::create(files, |pod| {
            pod["metadata"]["annotations"]["kubesup.dev/lease-duration"] = json!("7s");
        })
    }

    /// Adds files to the package, and lets rollouts complete. Waits until the first revision is stable.
    pub fn start_for_edits(files: &[(&str, &str)]) -> Group {
        let group = Group::create(files, |pod| {
            pod["metadata"]["annotations"]["kubesup.dev/stability-window"] = json!("3s");
            // No kubelet reports the probe's result, and no controller removes an endpoint.
            pod["spec"]["containers"][0]["readinessProbe"] = Value::Null;
            pod["metadata"]["annotations"]["kubesup.dev/drain-timeout"] = json!("0s");
        });
        group.wait_for_phase("Complete");
        group
    }

    /// Waits until every member is healthy and has passed a stability window. A Pod that has never been healthy takes an
    /// edit without waiting for the canary, and the health check can lag behind the replication by one interval.
    pub fn wait_verified(&self) {
        let is_verified = |number| {
            let status = self.kubesup(number).get("/v1/status").1;
            let status: Value = serde_json::from_str(&status).unwrap_or_default();
            !status["revisions"]["stable"].is_null() && self.health(number) == "OK"
        };
        wait_for("every member has a stable revision", SETUP_TIMEOUT, || {
            if (0..MEMBERS).all(is_verified) {
                Ok(())
            } else {
                Err(self.logs("a member is unverified"))
            }
        });
    }

    /// Waits until every member reports this phase of the rollout.
    pub fn wait_for_phase(&self, phase: &str) {
        let sample = format!("kubesup_rollout_phase{{phase=\"{phase}\"}} 1");
        let reports = |number| self.kubesup(number).get("/metrics").1.contains(&sample);
        wait_for(phase, SETUP_TIMEOUT, || {
            if (0..MEMBERS).all(reports) {
                Ok(())
            } else {
                Err(self.logs("another phase"))
            }
        });
    }

    fn create(files: &[(&str, &str)], adapt_pod: fn(&mut Value)) -> Group {
        let package = TestDir::copy_of(&example());
        for (path, text) in files {
            package.write(path, text);
        }
        let namespace = Namespace::new(ApiServer::shared());
        // Grant exactly the permissions of the example.
        namespace.role(object("rbac.yaml", "Role")["rules"].clone());
        namespace.put::<ServiceAccount>(object("rbac.yaml", "ServiceAccount"));
        // Mark the Lease as released, so that the members do not wait for it to expire.
        let mut lease = object("lease.yaml", "Lease");
        lease["metadata"]["annotations"] = json!({"kubesup.dev/released-term": "0"});
        namespace.put::<Lease>(lease);
        namespace.put::<k8s_openapi::api::core::v1::ConfigMap>(object(
            "rollout-state.yaml",
            "ConfigMap",
        ));
        let config = object("config-map.yaml", "ConfigMap");
        namespace.config_map("redis-config", config["data"].clone());
        let volume = || Some(Member::Down(tempfile::tempdir().expect("a volume")));
        let mut group = Group {
            namespace,
            package,
            adapt_pod,
            members: (0..MEMBERS).map(|_| volume()).collect(),
        };
        for number in 0..MEMBERS {
            group.pod(number);
        }
        for number in 0..MEMBERS {
            group.start_member(number);
        }
        group
    }

    /// Creates a Pod from the example's StatefulSet template.
    fn pod(&self, number: u8) {
        let template = object("stateful-set.yaml", "StatefulSet")["spec"]["template"].clone();
        let mut metadata = template["metadata"].clone();
        metadata["name"] = json!(name(number));
        let mut spec = template["spec"].clone();
        spec["hostname"] = json!(name(number));
        spec["subdomain"] = json!("redis");
        let volumes = spec["volumes"].as_array_mut().expect("volumes");
        volumes.push(json!({"name": "data", "emptyDir": {}}));
        let mut pod = json!({"metadata": metadata, "spec": spec});
        (self.adapt_pod)(&mut pod);
        self.namespace.put::<Pod>(pod);
        self.namespace.address(&name(number), &address(number));
    }

    /// Sets the `Ready` condition, as the kubelet would.
    fn ready(&self, number: u8, ready: &str) {
        let conditions = json!([{"type": "Ready", "status": ready}]);
        self.namespace
            .status(&name(number), json!({"conditions": conditions}));
    }

    fn endpoints(&self) {
        self.put_endpoints(None);
    }

    /// Marks the Pod's endpoint as terminating.
    pub fn mark_terminating(&self, number: u8) {
        self.put_endpoints(Some(number));
    }

    fn put_endpoints(&self, terminating: Option<u8>) {
        let endpoint = |number: u8| {
            let pod = block_on(self.namespace.api::<Pod>().get(&name(number))).expect("the Pod");
            json!({
                "addresses": [address(number)], "hostname": name(number),
                "conditions": {"ready": true, "terminating": terminating == Some(number)},
                "targetRef": {"kind": "Pod", "name": name(number), "uid": pod.metadata.uid},
            })
        };
        let endpoints: Vec<Value> = (0..MEMBERS).map(endpoint).collect();
        self.namespace.put::<EndpointSlice>(json!({
            "metadata": {"name": "redis-1", "labels": {"kubernetes.io/service-name": "redis"}},
            "addressType": "IPv4", "endpoints": endpoints,
            "ports": [{"name": "redis", "port": PORT, "protocol": "TCP"}],
        }));
    }

    pub fn finder(&self) -> Finder {
        Finder(self.namespace.api())
    }

    /// Returns the member that the write Service selects, if it selects exactly one.
    pub fn leader(&self) -> Option<u8> {
        let [leader] = &self.finder().leaders()[..] else {
            return None;
        };
        (0..MEMBERS).find(|number| address(*number) == *leader)
    }

    /// Starts the container of a Pod.
    pub fn start_member(&mut self, number: u8) {
        self.endpoints();
        let member = &mut self.members[usize::from(number)];
        let Some(Member::Down(volume)) = member.take() else {
            panic!("redis-{number} is already running");
        };
        let kubesup = self
            .namespace
            .kubesup()
            .env("POD_NAME", &name(number))
            .env("PATH", &path())
            // All members share one host, so each member binds only its own address.
            .env("KUBESUP_CFG", &format!("bind = \"{}\"", address(number)))
            .package(self.package.path())
            .root(volume)
            .start();
        *member = Some(Member::Running(kubesup));
        self.ready(number, "True");
    }

    pub fn kubesup(&self, number: u8) -> &Kubesup {
        match &self.members[usize::from(number)] {
            Some(Member::Running(kubesup)) => kubesup,
            _ => panic!("redis-{number} is down"),
        }
    }

    /// Returns the PID of Redis.
    pub fn pid(&self, number: u8) -> Option<i32> {
        let services: Value =
            serde_json::from_str(&self.kubesup(number).get("/services").1).ok()?;
        i32::try_from(services[0]["process"]["pid"].as_i64()?).ok()
    }

    /// Returns the health status, as the Habitat API reports it.
    pub fn health(&self, number: u8) -> String {
        let (_, body) = self.kubesup(number).get("/services/redis/default/health");
        let body: Value = serde_json::from_str(&body).unwrap_or_default();
        body["status"].as_str().unwrap_or_default().to_owned()
    }

    fn end(&mut self, number: u8, end: impl FnOnce(&mut Kubesup) -> i32) -> i32 {
        let member = &mut self.members[usize::from(number)];
        let Some(Member::Running(mut kubesup)) = member.take() else {
            panic!("redis-{number} is down");
        };
        let code = end(&mut kubesup);
        *member = Some(Member::Down(kubesup.into_root()));
        self.ready(number, "False");
        code
    }

    /// Simulates a container crash by killing kubesup and its descendants.
    pub fn kill(&mut self, number: u8) {
        let redis = self.pid(number).and_then(Pid::from_raw);
        self.end(number, |kubesup| {
            kubesup.signal(KILL);
            if let Some(redis) = redis {
                // Redis may already have exited.
                let _dead = rustix::process::kill_process_group(redis, Signal::KILL);
            }
            kubesup.wait_exit()
        });
    }

    /// Kills only Redis.
    pub fn kill_redis(&mut self, number: u8) {
        let redis = self.pid(number).and_then(Pid::from_raw);
        let redis = redis.expect("Redis runs");
        rustix::process::kill_process(redis, Signal::KILL).expect("Redis runs");
    }

    /// Suspends Redis with `SIGSTOP`.
    pub fn pause(&self, number: u8) -> Paused {
        let redis = self.pid(number).and_then(Pid::from_raw);
        let redis = redis.expect("Redis runs");
        rustix::process::kill_process(redis, Signal::STOP).expect("Redis runs");
        Paused(redis)
    }

    /// Stops the member gracefully, calls `meanwhile` right after the signal, and returns the exit status.
    pub fn stop(&mut self, number: u8, meanwhile: impl FnOnce()) -> i32 {
        self.end(number, |kubesup| {
            kubesup.signal(TERM);
            meanwhile();
            kubesup.wait_exit()
        })
    }

    /// Replaces the Pod with a new Pod that has the same name and an empty volume.
    pub fn replace_pod(&mut self, number: u8) {
        self.namespace.delete::<Pod>(&name(number));
        self.pod(number);
        let volume = tempfile::tempdir().expect("a volume");
        self.members[usize::from(number)] = Some(Member::Down(volume));
    }

    /// Waits until a leader exists and all other members replicate from it.
    pub fn wait_stable(&self, time: Duration) -> u8 {
        wait_for("all replicas follow one leader", time, || {
            let leader = self.leader().ok_or_else(|| self.logs("no leader"))?;
            for number in (0..MEMBERS).filter(|number| *number != leader) {
                check_replication(number, leader).map_err(|error| self.logs(&error))?;
            }
            Ok::<_, Lines>(leader)
        })
    }

    /// Returns the other two members.
    pub fn others(number: u8) -> [u8; 2] {
        [(number + 1) % MEMBERS, (number + 2) % MEMBERS]
    }

    /// Disconnects one of the leader's replicas, as a network failure would, and returns its number.
    pub fn cut_off(leader: u8) -> u8 {
        let [replica, _] = Self::others(leader);
        Self::cut_off_from_all(replica);
        replica
    }

    pub fn is_cut_off(number: u8) -> bool {
        let info = Redis::once(number, &["INFO", "replication"]);
        info.is_ok_and(|info| info.contains("master_host:127.0.0.1\r\n"))
    }

    pub fn cut_off_from_all(number: u8) {
        let reply = Redis::once(number, &["REPLICAOF", "127.0.0.1", "1"]);
        assert_eq!(reply.as_deref(), Ok("OK"));
    }

    pub fn wait_for_leader(&self, number: u8, time: Duration) {
        wait_for("the member is the leader", time, || match self.leader() {
            Some(leader) if leader == number && is_master(leader) => Ok(()),
            leader => Err(self.logs(&format!("the leader is {leader:?}"))),
        });
    }

    /// Waits until the member has won the election, but refuses the promotion.
    pub fn wait_for_missing_majority(&self, number: u8, time: Duration) {
        let count = || {
            let kubesup = self.kubesup(number);
            (kubesup.log() + &kubesup.output())
                .matches("waiting for a majority")
                .count()
        };
        let before = count();
        wait_for("the member waits for a majority", time, || {
            assert!(!is_master(number), "{:?}", self.logs("promoted"));
            (count() > before)
                .then_some(())
                .ok_or_else(|| self.logs("no refusal"))
        });
    }

    pub fn wait_for_new_leader(&self, previous: u8, time: Duration) {
        wait_for("another member is the leader", time, || {
            match self.leader() {
                Some(leader) if leader != previous && is_master(leader) => Ok(()),
                leader => Err(self.logs(&format!("the leader is {leader:?}"))),
            }
        });
    }

    /// Waits until the replica has caught up with the leader.
    pub fn wait_caught_up(number: u8, leader: u8) {
        wait_for("the replica has caught up", Duration::from_secs(20), || {
            check_replication(number, leader)?;
            let offset = |number| {
                let info = Redis::once(number, &["INFO", "replication"])?;
                let line = info
                    .lines()
                    .find(|line| line.starts_with("master_repl_offset:"));
                line.map(ToOwned::to_owned).ok_or(info)
            };
            let (own, leaders) = (offset(number)?, offset(leader)?);
            if own == leaders {
                Ok(())
            } else {
                Err(format!("replica: {own}, leader: {leaders}"))
            }
        });
    }

    pub fn logs(&self, heading: &str) -> Lines {
        let mut text = heading.to_owned();
        for number in 0..MEMBERS {
            // Redis writes far more lines than kubesup, so each has its own limit.
            let logs = match &self.members[usize::from(number)] {
                Some(Member::Running(kubesup)) => vec![kubesup.log(), kubesup.output()],
                _ => vec!["down".to_owned()],
            };
            text.push_str("\n--- redis-");
            text += &number.to_string();
            for log in logs {
                let lines: Vec<&str> = log.lines().collect();
                text.push('\n');
                text += &lines[lines.len().saturating_sub(40)..].join("\n");
            }
        }
        Lines(text)
    }
}

/// A suspended Redis process.
pub struct Paused(Pid);

impl Paused {
    pub fn resume(&self) {
        rustix::process::kill_process(self.0, Signal::CONT).expect("Redis runs");
    }
}

/// Kills all running members, even if the test failed.
impl Drop for Group {
    fn drop(&mut self) {
        for number in 0..MEMBERS {
            if let Some(Member::Running(_)) = self.members[usize::from(number)] {
                self.kill(number);
            }
        }
    }
}

/// A string whose `Debug` output keeps its line breaks.
pub struct Lines(String);

impl std::fmt::Debug for Lines {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

fn is_master(number: u8) -> bool {
    Redis::once(number, &["ROLE"]).is_ok_and(|role| role.starts_with("master"))
}

fn check_replication(number: u8, leader: u8) -> Result<(), String> {
    let info = Redis::once(number, &["INFO", "replication"])?;
    let host = format!("master_host:{}\r\n", address(leader));
    if is_master(leader) && info.contains(&host) && info.contains("master_link_status:up") {
        Ok(())
    } else {
        Err(format!("redis-{number}: {info}"))
    }
}
