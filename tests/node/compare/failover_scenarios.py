"""The faults of the failover comparison. Afterward, each trial verifies the recovery, the data and the writers.

Each scenario causes a fault while three clients write five times a second:

- `recorder` sends `WAIT 1` after each write, and reconnects after any error.
- `pool` uses redis-py's connection pool with a socket timeout of 2 seconds.
- `new connections` opens a connection for each write.

A monitor also writes to each member from the member's own node, so a partition cannot hide a second writable member.
Every group must recover, and these conditions apply to kubesup:

- No write that a replica confirmed is lost, and two members are never writable together.
- A rolling update, a drain, an edit that restarts Redis and a password change lose no acknowledged write.
- The recorder and the pool resume within 45 seconds of a hang, a power loss or a partition.
"""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from http.client import HTTPConnection

import redis
from failover_trial import HERE, MEMBERS, KubesupTrial, PasswordTrial, RedisTrial, SentinelTrial, SmallVolumeTrial
from node import Pod
from redis_clients import KEY, NEW_PASSWORD, OLD_PASSWORD, PASSWORDS, Writer, call, overlap

# The seconds within which writes must resume with kubesup.
MAX_OUTAGE = 45
# The seconds until a hang, a partition or a power loss ends. An outage of this length means that nothing failed over.
FAULT_SECONDS = 60
API_OUTAGE_SECONDS = 40
FULL_SYNC_SECONDS = 30


def run(*command: object) -> None:
    subprocess.run(list(map(str, command)), check=True)


@contextlib.contextmanager
def frozen(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def dropping(pod: Pod, outgoing: str, incoming: str) -> Iterator[None]:
    """Drops the matching TCP packets between a Pod and other machines. The Pod's own node still reaches it."""

    def change(action: str) -> None:
        for rule in (f"-s {pod.address} -o eth0 -p tcp {outgoing}", f"-d {pod.address} -i eth0 -p tcp {incoming}"):
            run(*f"nsenter --net=/run/netns/{pod.node} iptables -w -t mangle {action} FORWARD {rule} -j DROP".split())

    change("-A")
    try:
        yield
    finally:
        change("-D")


@contextlib.contextmanager
def slow_syncs(trial: RedisTrial) -> Iterator[set[str]]:
    """Makes each replica that disconnects wait for a full sync. Yields the names of the Pods that have waited."""
    waited = set()

    def overflow_backlog(_: int) -> None:
        for leader in (pod.address for pod in trial.pods() if pod.role == "leader" and not pod.is_deleted):
            call(leader, "CONFIG", "SET", "repl-diskless-sync-delay", FULL_SYNC_SECONDS, "repl-backlog-size", "16kb")
            call(leader, "EVAL", "for _ = 1, 4 do redis.call('SET', 'ballast', string.rep('x', 20000)) end", 0)
            replicas = call(leader, "INFO", "replication")
            waited.update(pod.name for pod in trial.pods() if f"={pod.address},port=6379,state=wait_bgsave" in replicas)

    ballast = Writer("ballast", overflow_backlog, trial.log)
    try:
        trial.wait_until("the backlog overflows", ballast.works)
        yield waited
    finally:
        ballast.stop()
    trial.wait_until("syncs are fast again", lambda: trial.query("CONFIG", "SET", "repl-diskless-sync-delay", 0))


def passes_readyz(pod: Pod) -> bool:
    with contextlib.closing(HTTPConnection(pod.address, 9631, timeout=20)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200


def observe_failover(trial: RedisTrial) -> None:
    """Waits until the fault is due to end. With kubesup, writes must have resumed in time."""
    trial.observe(FAULT_SECONDS)
    if isinstance(trial, KubesupTrial):
        for name in ("recorder", "pool"):
            client = trial.clients[name]
            outage = client.outage(trial.since)
            trial.check(outage > 0, f"the fault interrupts the {name}")
            trial.check(client.works() and outage <= MAX_OUTAGE, f"the {name} resumes within {MAX_OUTAGE} s")


# Faults of Pods. Each function runs once for each system, concurrently with other scenarios.


def hang(trial: RedisTrial) -> None:
    with frozen(trial.leader().processes("redis-server")[0].pid):
        observe_failover(trial)


def crash(trial: RedisTrial) -> None:
    os.kill(trial.leader().processes("redis-server")[0].pid, signal.SIGKILL)
    trial.wait_until("a write fails", lambda: any(each.failures(trial.since) for each in trial.clients.values()))


def api_partition(trial: RedisTrial) -> None:
    """The leader cannot reach the API server, but its kubelet can."""
    leader = trial.leader()
    with dropping(leader, "--dport 6443", "--sport 6443"):
        observe_failover(trial)
        if isinstance(trial, KubesupTrial):
            leader = trial.current(leader)
            trial.check(not (leader.is_ready and leader.role == "leader"), "the old leader leaves the leader's Service")
            trial.check(trial.clients["new connections"].works(), "new connections reach the new leader")


def peer_partition(trial: RedisTrial) -> None:
    """The leader reaches only the API server, so its Lease does not expire."""
    with dropping(trial.leader(), "! --dport 6443", "! --sport 6443"):
        observe_failover(trial)


def rolling_update(trial: RedisTrial) -> None:
    trial.is_graceful = True
    pods = trial.pods()
    trial.kubectl("rollout", "restart", "statefulset/redis")
    for pod in reversed(pods):
        trial.wait_until(f"{pod.name} is replaced", lambda: pod.uid not in (each.uid for each in trial.pods()))


def edit_during_failover(trial: RedisTrial) -> None:
    """The ConfigMap changes just after the leader's container is killed. The control needs new Pods for the edit."""
    os.kill(trial.leader().processes()[0].pid, signal.SIGKILL)
    trial.kubectl("patch", "configmap/redis-config", '--patch={"data": {"maxmemory": "100000000"}}')
    if isinstance(trial, SentinelTrial):
        rolling_update(trial)
    expected = [["maxmemory", "100000000"]] * 3
    trial.wait_until("every member has the edit", lambda: trial.query("CONFIG", "GET", "maxmemory") == expected)


def lost_volume(trial: RedisTrial) -> None:
    """The group stops, and redis-0 loses its volume. It then runs alone for two lease durations."""
    trial.kubectl("scale", "statefulset/redis", "--replicas=0")
    trial.wait_until("the group has stopped", lambda: not trial.pods())
    trial.erase_volume("redis-0")
    # A quota delays the other Pods. With one replica, the empty Pod would be the whole group.
    trial.kubectl("create", "quota", "one-pod", "--hard=pods=1")
    trial.kubectl("wait", "quota/one-pod", "--for=jsonpath={.status.used.pods}=0")
    trial.kubectl("scale", "statefulset/redis", "--replicas=3")
    trial.wait_until("the empty Pod runs", lambda: any(pod.container_id for pod in trial.pods()))
    trial.observe(30)
    trial.expect([pod.name for pod in trial.pods()] == ["redis-0"], "only the empty Pod exists")
    trial.kubectl("delete", "quota/one-pod")
    # Any change ends the controller's backoff.
    trial.kubectl("annotate", "statefulset/redis", "quota=deleted")


def replace_replica(trial: RedisTrial) -> None:
    leader = trial.leader()
    trial.kubectl("delete", "pod", next(pod.name for pod in trial.pods() if pod.name != leader.name))
    trial.wait_until("the new replica has joined", trial.is_complete)
    # The leader reloads after it has seen the new endpoint.
    trial.observe(5)
    if isinstance(trial, KubesupTrial):
        roles = {role for name, role in trial.roles.copy() if name == leader.name}
        trial.check(roles == {"leader"}, "the leader's label never changes")
        trial.check(not any(each.failures(trial.since) for each in trial.clients.values()), "no write fails")


# Procedures of the example. Each function runs without a control, concurrently with the faults of Pods.


def transfer_leadership(trial: KubesupTrial, name: str) -> None:
    if trial.leader().name != name:
        trial.kubesup("leader", "transfer", f"--to={name}")
        trial.wait_until(f"{name} leads", lambda: trial.writable() == [name] and trial.is_complete())


def slow_sync_restart(trial: KubesupTrial) -> None:
    """The update replaces both replicas before the leader."""
    transfer_leadership(trial, "redis-0")
    with slow_syncs(trial) as waited:
        rolling_update(trial)
    trial.check(waited >= {"redis-1", "redis-2"}, "both replicas needed a full sync")


def slow_sync_edit(trial: KubesupTrial) -> None:
    trial.is_graceful = True

    def count_edited() -> int:
        return trial.query("CONFIG", "GET", "bind").count(["bind", "0.0.0.0"])

    with slow_syncs(trial) as waited:
        trial.kubectl("patch", "configmap/redis-config", '--patch={"data": {"bind": "0.0.0.0"}}')
        for count in (1, 2, 3):
            trial.wait_until(f"{count} of the members have restarted", lambda: count_edited() >= count)
        trial.kubesup("rollout", "status", "--wait")
    trial.check(waited, "a member needed a full sync")


def unsynced_replicas(trial: KubesupTrial) -> None:
    """One replica restarts and the other falls behind. The leader crashes before either has synchronized."""
    leader = trial.leader()
    restarted, lagging = (pod for pod in trial.pods() if pod.name != leader.name)
    with slow_syncs(trial) as waited:
        trial.kubectl("delete", "pod", restarted.name)
        trial.wait_until("the new Pod waits for a full sync", lambda: restarted.name in waited)
        with frozen(lagging.processes("redis-server")[0].pid):
            call(leader.address, "CLIENT", "KILL", "TYPE", "replica")
            trial.observe(2)
        trial.observe(FULL_SYNC_SECONDS / 2)
        trial.check([pod.name for pod in trial.pods() if pod.is_ready] == [leader.name], "only the leader is ready")
        trial.kill_container(leader)


def check_passwords(trial: KubesupTrial, *expected: str) -> None:
    accepted = {each for each in (*PASSWORDS, "nopass") if trial.query("AUTH", "default", each)}
    trial.check(accepted == set(expected), f"the members accept only {expected}")


def first_password(trial: KubesupTrial) -> None:
    trial.is_graceful = True
    trial.run_readme('roll_out_passwords "$old"', old="nopass")
    trial.run_readme('roll_out_passwords "$new"')
    check_passwords(trial, NEW_PASSWORD)


def password_change(trial: PasswordTrial) -> None:
    trial.is_graceful = True
    trial.run_readme('roll_out_passwords "$old"')
    check_passwords(trial, OLD_PASSWORD, NEW_PASSWORD)
    trial.run_readme('roll_out_passwords "$new"')
    check_passwords(trial, NEW_PASSWORD)


def naive_password_change(trial: PasswordTrial) -> None:
    """The password changes in one step. A crash then gives it to a majority that lacks the latest writes."""
    trial.is_graceful = True
    transfer_leadership(trial, "redis-0")
    leader, replica, first = map(trial.pod, MEMBERS)
    trial.run_readme('store_passwords "$new"')
    trial.kubectl("rollout", "restart", "statefulset/redis")
    trial.wait_until("the first Pod is replaced", lambda: first.uid not in (pod.uid for pod in trial.pods()))
    call(leader.address, "BGSAVE", "SCHEDULE")
    trial.observe(20)
    if trial.current(replica).is_deleted:
        trial.check(False, "the update stalls")
        # Let the update finish, to count the lost writes.
        trial.kubectl("rollout", "status", "statefulset/redis")
        return
    trial.check(trial.clients["pool"].works(), "the leader accepts writes")
    # The pause keeps the crash itself from losing a write.
    call(leader.address, "CLIENT", "PAUSE", 10000, "WRITE")
    trial.kill_container(leader)

    def has_refused() -> bool:
        return any("rejects the password" in trial.kubectl("logs", name) for name in MEMBERS)

    trial.wait_until("the winner refuses the promotion", has_refused)
    trial.run_readme('store_passwords "$old"')
    check_passwords(trial, OLD_PASSWORD)


@contextlib.contextmanager
def keeping_data(trial: KubesupTrial) -> Iterator[None]:
    """Requires that the group recovers with the same Redis processes, and with every acknowledged write."""

    def servers() -> dict:
        return {pod.name: pod.main_process("redis-server") for pod in trial.pods()}

    trial.is_graceful = True
    before = servers()
    yield
    trial.wait_for_recovery()
    trial.check(servers() == before, "no Redis restarts")


@contextlib.contextmanager
def keeping_leader(trial: KubesupTrial) -> Iterator[None]:
    """Requires that the term does not change, and that the leader's Service serves every read."""

    def term() -> str:
        return trial.kubectl("get", "lease/kubesup.redis.default", "--output=jsonpath={.spec.leaseTransitions}")

    before, address = term(), trial.service_address("redis-leader")
    reader = Writer("reader", lambda _: call(address, "SCARD", KEY), trial.log)
    try:
        trial.wait_until("reads succeed", reader.works)
        since = time.monotonic()
        yield
    finally:
        reader.stop()
        trial.check(term() == before, "the leader does not change")
    trial.check(not reader.failures(since), f"no read fails, but {reader.failures(since)} did")


def fail_snapshots(trial: KubesupTrial, *pods: Pod) -> None:
    """Makes Redis detect its full volume without waiting for the next periodic snapshot."""
    for pod in pods:
        # A snapshot can already be in progress.
        with contextlib.suppress(redis.ResponseError):
            call(pod.address, "BGSAVE")
        trial.wait_until(f"{pod.name} cannot save", lambda: "bgsave_status:err" in call(pod.address, "INFO"))


def full_volumes(trial: SmallVolumeTrial) -> None:
    """The leader detects its full volume long before the replicas do. Then the space returns."""
    with keeping_leader(trial), keeping_data(trial), trial.full(*MEMBERS):
        fail_snapshots(trial, trial.leader())
        trial.observe(FAULT_SECONDS)
        trial.check(not trial.writable(), "the leader rejects writes")
        terms = [next(volume.rglob("term")).read_text().strip() for volume in trial.volumes.values()]
        trial.check(all(terms), "each volume keeps its term")


def full_volumes_edit(trial: SmallVolumeTrial) -> None:
    trial.kubesup("rollout", "status", "--wait")
    with keeping_leader(trial), trial.full(*MEMBERS), keeping_data(trial):
        fail_snapshots(trial, trial.leader(), *trial.pods())
        trial.observe(10)
        trial.run_readme("kubectl patch configmap redis-config")
        trial.kubesup("rollout", "status", "--wait")


def full_volumes_transfer(trial: SmallVolumeTrial) -> None:
    """A demotion and a promotion need no space. The replicas cannot connect to the new leader until the edit."""
    trial.kubesup("rollout", "status", "--wait")
    leader = trial.leader()
    with trial.full(*MEMBERS), keeping_data(trial):
        fail_snapshots(trial, leader, *trial.pods())
        trial.kubesup("leader", "transfer")
        others = {(name, "leader") for name in MEMBERS if name != leader.name}
        trial.wait_until("another member leads", lambda: others & trial.roles.copy())
        with keeping_leader(trial):
            trial.observe(MAX_OUTAGE)
        trial.run_readme("kubectl patch configmap redis-config")


def full_leader_volume(trial: SmallVolumeTrial) -> None:
    """Keys keep expiring, so the replicas always have unsaved changes."""
    leader = trial.leader()
    call(leader.address, "EVAL", "for i = 1, 300 do redis.call('SETEX', 'expiring' .. i, i, '') end", 0)
    with trial.full(leader.name), keeping_data(trial):
        fail_snapshots(trial, leader)
        trial.wait_until("another member leads", lambda: set(trial.writable()) - {leader.name})
        trial.wait_for_recovery()
        second = trial.leader()
        trial.kubesup("leader", "transfer")
        trial.wait_until("the third member leads", lambda: set(trial.writable()) - {leader.name, second.name})


# Faults of the cluster. Each function runs alone, with the leaders of both systems on the same node.


def drain(trial: KubesupTrial, control: SentinelTrial) -> None:
    leaders = {each: each.leader() for each in (trial, control)}
    node = leaders[trial].node
    trial.is_graceful = True
    try:
        trial.kubectl("drain", node, "--delete-emptydir-data")
        for each, leader in leaders.items():
            each.wait_until("another member leads", lambda: set(each.writable()) - {leader.name})
    finally:
        trial.kubectl("uncordon", node)


def power_loss(trial: KubesupTrial, control: SentinelTrial) -> None:
    node = trial.leader().node
    run(HERE.parent / "power.sh", "off", node)
    try:
        observe_failover(trial)
    finally:
        run(HERE.parent / "power.sh", "on", node)


def node_partition(trial: KubesupTrial, control: SentinelTrial) -> None:
    """The leader's node keeps running, but reaches no other machine."""
    node = trial.leader().node
    run("ip", "link", "set", node, "nomaster")
    try:
        observe_failover(trial)
        # Nothing demotes Sentinel's isolated master, so the control tests the monitor.
        control.check(overlap(list(control.monitors.values())), "the monitor detects two writable members")
    finally:
        run("ip", "link", "set", node, "master", "node0")


def api_outage(trial: KubesupTrial, control: SentinelTrial) -> None:
    followers = [pod for pod in trial.pods() if pod.role != "leader"]
    unready = set()
    with frozen(int(subprocess.check_output(["pgrep", "-x", "kube-apiserver"]))):
        deadline = time.monotonic() + API_OUTAGE_SECONDS
        while time.monotonic() < deadline:
            # The kubelets cannot report the results of their probes.
            unready |= {pod.name for pod in followers if not passes_readyz(pod)}
            time.sleep(0.5)
        trial.check(not trial.writable(), "the leader is demoted")
    trial.check(not unready, "the followers stay ready")


def by_name(*scenarios: Callable) -> dict[str, Callable]:
    return {scenario.__name__.replace("_", "-"): scenario for scenario in scenarios}


POD_FAULTS = by_name(
    hang, api_partition, peer_partition, lost_volume, edit_during_failover, rolling_update, crash, replace_replica
)
PASSWORD_CHANGES = by_name(password_change, naive_password_change)
FULL_VOLUMES = by_name(full_volumes, full_volumes_edit, full_volumes_transfer, full_leader_volume)
PROCEDURES = (
    by_name(slow_sync_edit, slow_sync_restart, first_password, unsynced_replicas) | PASSWORD_CHANGES | FULL_VOLUMES
)
SPECIAL_TRIALS = dict.fromkeys(PASSWORD_CHANGES, PasswordTrial) | dict.fromkeys(FULL_VOLUMES, SmallVolumeTrial)
CLUSTER_FAULTS = by_name(drain, power_loss, node_partition, api_outage)
