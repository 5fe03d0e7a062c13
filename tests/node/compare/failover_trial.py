"""Runs a Redis group with one Pod on each of three nodes: either examples/redis, or Redis Sentinel as the control."""

import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import redis
import redis.sentinel
from base_trial import TIMEOUT, BaseTrial, Violation
from node import ApiServer, Pod
from redis_clients import (
    KEY,
    NEW_PASSWORD,
    OLD_PASSWORD,
    Writer,
    call,
    client_options,
    log_in,
    overlap,
    write_and_confirm,
    write_and_disconnect,
    write_from_node,
)

HERE = Path(__file__).resolve().parent
NODES = ["node-1", "node-2", "node-3"]
MEMBERS = ["redis-0", "redis-1", "redis-2"]


class ClusterTrial(BaseTrial):
    """One scenario with one system. failover.py calls `install`, the scenario, `verify` and `close`."""

    system: str

    def __init__(self, api: ApiServer, scenario: str, logs: Path) -> None:
        namespace = f"{scenario}-{self.system.lower()}"
        super().__init__(api, namespace, logs / namespace)
        self.row = {"Scenario": scenario, "System": self.system}
        self.violations: list[str] = []
        self.files = Path(os.environ["NODE_WORK"]) / "volumes" / namespace
        self.files.mkdir()
        # The Pods mount host paths.
        self._create_namespace(pod_security="privileged")

    def check(self, condition: object, description: str) -> None:
        """Records a violation. Unlike `expect`, it lets the trial continue."""
        if not condition:
            self.violations.append(f"expected that {description}")

    def pods(self) -> list[Pod]:
        return self._watch.pods()

    def read_manifests(self, path: Path) -> list[dict]:
        flags = ["--dry-run=client", "--validate=false", r'--output=jsonpath={@}{"\n"}']
        return [json.loads(line) for line in self.kubectl("create", *flags, f"--filename={path}").splitlines()]

    def create(self, objects: list[dict]) -> None:
        self.kubectl("create", "--validate=false", "--filename=-", stdin="\n".join(map(json.dumps, objects)))

    def service_address(self, name: str) -> str:
        return self._api.request("GET", f"/api/v1/namespaces/{self.namespace}/services/{name}")["spec"]["clusterIP"]

    def verify(self) -> None:
        pass

    def close(self) -> None:
        if self.violations or os.environ.get("NODE_KEEP"):
            self._save_state("--all-containers")
        self.kubectl("delete", "statefulsets,deployments,services,pods", "--all", "--now", "--wait=false")
        self._watch.close()


class RedisTrial(ClusterTrial):
    def __init__(self, api: ApiServer, scenario: str, logs: Path) -> None:
        super().__init__(api, scenario, logs)
        self.clients: dict[str, Writer] = {}
        self.monitors: dict[str, Writer] = {}
        self.roles: set[tuple[str, str | None]] = set()
        """Each Pod name with each value that its role label has had since the group first worked."""
        self.is_graceful = False
        """Whether the scenario requires kubesup to keep every acknowledged write."""
        self._confirmed: set[int] = set()

    def _record(self, pod: Pod) -> None:
        if pod.role != self._seen.get(pod.uid, pod).role:
            self.log(f"{pod.name}: role={pod.role}")
        self.roles.add((pod.name, pod.role))
        super()._record(pod)

    def install(self, first_node: str = NODES[0]) -> None:
        """Starts the group with redis-0 on a given node, and waits until every client works."""
        for member, node in zip(MEMBERS, sorted(NODES, key=lambda node: node != first_node), strict=True):
            self._create_volume(member, node)
            on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
            spec = {
                "accessModes": ["ReadWriteOnce"],
                "capacity": {"storage": "1Gi"},
                "claimRef": {"namespace": self.namespace, "name": f"data-{member}"},
                "local": {"path": str(self.files / member)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
            }
            volume = {"metadata": {"name": f"{self.namespace}-{member}"}, "spec": spec}
            self._api.request("POST", "/api/v1/persistentvolumes", volume)
        self._deploy()
        self.wait_until("the group has formed", self.is_complete)

        recorder, pool, single = self._client(), self._client(), self._client()
        writes = {
            "recorder": lambda element: write_and_confirm(recorder.connection_pool, element, self._confirmed),
            "pool": lambda element: pool.sadd(KEY, element),
            "new connections": lambda element: write_and_disconnect(single, element),
        }
        self.clients = {name: Writer(name, write, self.log) for name, write in writes.items()}
        for name in MEMBERS:
            self.monitors[name] = Writer(name, lambda each, name=name: write_from_node(self.pod(name), each), self.log)
        self.wait_for_recovery()
        self.wait_until("replicas have confirmed writes", lambda: len(self._confirmed) >= 10)
        self.roles = {(pod.name, pod.role) for pod in self.pods()}
        self.since = time.monotonic()

    def _create_volume(self, member: str, node: str) -> None:
        (self.files / member).mkdir()

    def erase_volume(self, member: str) -> None:
        shutil.rmtree(self.files / member)
        (self.files / member).mkdir()

    def pod(self, name: str) -> Pod | None:
        # A new Pod of another trial can reuse the address of a deleted Pod whose container has exited.
        pods = (pod for pod in self.pods() if pod.name == name and (not pod.is_deleted or pod.processes()))
        return next(pods, None)

    def query(self, *command: object, port: int = 6379) -> list:
        """Returns the reply of each Pod, or an empty list if a Pod does not respond."""
        with contextlib.suppress(redis.RedisError):
            return [call(pod.address, *command, port=port) for pod in self.pods()]
        return []

    def writable(self) -> list[str]:
        return [name for name, monitor in self.monitors.items() if monitor.works()]

    def leader(self) -> Pod:
        return self.pod(self.wait_until("a member is writable", self.writable)[0])

    def is_complete(self) -> bool:
        """Returns whether the Pods are ready, and are one master and its two replicas."""
        if sum(pod.is_ready and not pod.is_deleted for pod in self.pods()) != len(MEMBERS):
            return False
        states = [f"master of {len(role[2])}" if role[0] == "master" else role[3] for role in self.query("ROLE")]
        return sorted(states) == ["connected", "connected", "master of 2"]

    def wait_for_recovery(self) -> None:
        self.wait_until(
            "the group is complete and every client works",
            lambda: (
                all(each.works() for each in self.clients.values())
                and self.is_complete()
                # The monitor of a master that was just demoted still reports its last successful write.
                and len(self.writable()) == 1
            ),
        )

    def verify(self) -> None:
        """Waits until the group has recovered, and measures the damage."""
        try:
            self.wait_for_recovery()
        except Violation as violation:
            self.violations.append(str(violation))
        attempts = [attempt for client in self.clients.values() for attempt in client.attempts]
        acknowledged = {attempt.element for attempt in attempts if attempt.is_acknowledged}
        confirmed = self._confirmed.copy()
        call(self.leader().address, "SET", "end", "yes")
        self.wait_until("the replicas have caught up", lambda: self.query("GET", "end") == ["yes"] * len(MEMBERS))
        replies = self.wait_until("every member has listed its data", lambda: self.query("SMEMBERS", KEY))
        stored = set.intersection(*(set(map(int, reply)) for reply in replies))
        self.lost_acknowledged = len(acknowledged - stored)
        self.lost_confirmed = len(confirmed - stored)
        self.overlap = overlap(list(self.monitors.values()))
        self.row |= {f"Outage: {name}": f"{client.outage(self.since):.0f} s" for name, client in self.clients.items()}
        self.row |= {
            "Lost: acknowledged": f"{self.lost_acknowledged} of {len(acknowledged)}",
            "Lost: confirmed": f"{self.lost_confirmed} of {len(confirmed)}",
            "Two writers": f"{self.overlap:.1f} s" if self.overlap else "no",
        }

    def close(self) -> None:
        for writer in [*self.clients.values(), *self.monitors.values()]:
            writer.stop()
        super().close()


class KubesupTrial(RedisTrial):
    system = "kubesup"
    example = Path(os.environ.get("NODE_REDIS_EXAMPLE", HERE.parents[2] / "examples/redis"))

    def _deploy(self) -> None:
        package = shutil.copytree(self.example, self.files / "package")
        subprocess.run(["chmod", "-R", "a+rX", package], check=True)
        objects = self.read_manifests(package)
        spec = next(each for each in objects if each["kind"] == "StatefulSet")["spec"]["template"]["spec"]
        container = spec["containers"][0]
        container |= {"image": "sentinel:node", "command": ["/bin/kubesup"]}
        # Host paths replace the files that the example's Dockerfile copies.
        mounts = [("binary", os.environ["NODE_KUBESUP"], "/bin/kubesup"), ("package", package, "/redis")]
        for volume, source, target in mounts:
            spec.setdefault("volumes", []).append({"name": volume, "hostPath": {"path": str(source)}})
            container["volumeMounts"].append({"name": volume, "mountPath": target, "readOnly": True})
        self.create(objects)

    def _client(self) -> redis.Redis:
        address = self.service_address("redis-leader")
        return redis.Redis(address, redis_connect_func=log_in, **client_options())

    def kubesup(self, *arguments: str) -> None:
        self._output_of("NODE_KUBESUP", *arguments, "--service=redis")

    def run_readme(self, start: str, old: str = OLD_PASSWORD, new: str = NEW_PASSWORD) -> None:
        """Runs the commands of the README that begin with `start`, after the README's functions."""
        readme = (HERE.parents[2] / "examples/redis/README.md").read_text()
        snippets = [text.strip() for _, text in re.findall(r"(```|`)(?:sh\n)?(.+?)\1", readme, re.DOTALL)]
        script = [
            f'kubectl() {{ "$KUBECTL" --namespace={self.namespace} "$@"; }}',
            f"old={shlex.quote(old)} new={shlex.quote(new)}",
            *(next(text for text in snippets if text.startswith(each)) for each in ("store_passwords()", start)),
        ]
        status, _, errors = self._execute(["sh", "-ec", "\n".join(script)], 2 * TIMEOUT)
        self.expect(status == 0, f"the README's {start} succeeds: {errors}")

    def is_complete(self) -> bool:
        return sum(pod.role == "leader" for pod in self.pods()) == 1 and super().is_complete()

    def verify(self) -> None:
        super().verify()
        self.check(not self.lost_confirmed, "no confirmed write is lost")
        self.check(not (self.is_graceful and self.lost_acknowledged), "no acknowledged write is lost")
        self.check(not self.overlap, "two members are never writable together")


class PasswordTrial(KubesupTrial):
    """A group that has a password from its first start."""

    def _deploy(self) -> None:
        self.run_readme('store_passwords "$new"', new=OLD_PASSWORD)
        super()._deploy()


class SmallVolumeTrial(KubesupTrial):
    """A group whose volumes are separate file systems, which a scenario can fill."""

    VOLUME_BYTES = 4 << 20

    def __init__(self, api: ApiServer, scenario: str, logs: Path) -> None:
        super().__init__(api, scenario, logs)
        self.volumes: dict[str, Path] = {}

    def _create_volume(self, member: str, node: str) -> None:
        super()._create_volume(member, node)
        pid = int(Path(os.environ["NODE_WORK"], node, "pid").read_text())
        mount = ["mount", "--no-mtab", "--types=tmpfs", f"--options=size={self.VOLUME_BYTES}", "tmpfs"]
        subprocess.run(["nsenter", f"--target={pid}", "--mount", *mount, self.files / member], check=True)
        self.volumes[member] = Path(f"/proc/{pid}/root{self.files / member}")

    @contextlib.contextmanager
    def full(self, *members: str) -> Iterator[None]:
        """Fills the volumes, and keeps taking any space that a deleted file releases."""
        files = [self.volumes[member] / "ballast" for member in members]

        def fill(_: int) -> None:
            for path in files:
                with contextlib.suppress(OSError), open(path, "ab", buffering=0) as file:
                    file.write(bytes(self.VOLUME_BYTES))

        filler = Writer("ballast", fill, self.log)
        try:
            self.wait_until("the volumes are full", filler.works)
            yield
        finally:
            filler.stop()
        for path in files:
            path.unlink()


class SentinelTrial(RedisTrial):
    system = "Sentinel"

    def _deploy(self) -> None:
        ports = [{"name": "redis", "port": 6379}, {"name": "sentinel", "port": 26379}]
        for member in MEMBERS:
            selector = {"statefulset.kubernetes.io/pod-name": member}
            spec = {"selector": selector, "ports": ports, "publishNotReadyAddresses": True}
            service = {"metadata": {"name": member}, "spec": spec}
            self._api.request("POST", f"/api/v1/namespaces/{self.namespace}/services", service)
        self._addresses = [self.service_address(member) for member in MEMBERS]
        self.kubectl("create", "configmap", "addresses", f"--from-literal=ADDRESSES={' '.join(self._addresses)}")
        self.kubectl("create", "--validate=false", f"--filename={HERE / 'sentinel.yaml'}")

    def _client(self) -> redis.Redis:
        addresses = [(address, 26379) for address in self._addresses]
        sentinels = redis.sentinel.Sentinel(addresses, sentinel_kwargs=client_options(0.5))
        return sentinels.master_for("redis", **client_options())

    def is_complete(self) -> bool:
        if not super().is_complete():
            return False
        replies = self.query("INFO", "sentinel", port=26379)
        return sum("status=ok" in reply and "slaves=2,sentinels=3" in reply for reply in replies) == len(MEMBERS)
