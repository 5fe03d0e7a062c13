"""A simulated kubelet that runs the Pods of one namespace as local processes."""

import abc
import contextlib
import http.client
import itertools
import subprocess
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path

from cluster import NODE_NAME, Cluster, ClusterError, object_path
from processes import Processes, Stopping

TICK = 0.25
START_DELAY = 2
PROBE_PERIOD = 2
PROBE_FAILURE_THRESHOLD = 3
INITIAL_BACKOFF = 10
MAX_BACKOFF = 300


@dataclass(frozen=True)
class Environment:
    """The resources that the Pods share. `directory` contains their files and logs."""

    processes: Processes
    cluster: Cluster
    kubesup: Path
    directory: Path


@dataclass(eq=False)
class Container:
    """One run of a Pod's container."""

    supervisor: subprocess.Popen
    failed_probes: int = 0
    next_probe_at: float = 0.0


@dataclass(eq=False)
class Pod:
    """A Pod and the state of its container. `number` counts the Pods of the namespace from 1."""

    manifest: dict
    number: int
    container: Container | None = None
    ready: bool = False
    restarts: int = 0
    last_state: dict = field(default_factory=dict)
    next_start_at: float | None = None
    stop_requested_at: float | None = None
    published: tuple | None = None

    @property
    def name(self) -> str:
        return self.manifest["metadata"]["name"]

    @property
    def uid(self) -> str:
        return self.manifest["metadata"]["uid"]

    @property
    def ip(self) -> str:
        """An address for the EndpointSlices, from a range that is reserved for documentation."""
        return f"192.0.2.{self.number}"

    @property
    def spec(self) -> dict:
        """The specification of the Pod's only container."""
        return self.manifest["spec"]["containers"][0]

    @property
    def image(self) -> str:
        return self.spec["image"]

    @property
    def terminating(self) -> bool:
        return "deletionTimestamp" in self.manifest["metadata"]


class Kubelet(abc.ABC):
    """Starts, probes, restarts and stops containers, and publishes the status of their Pods."""

    def __init__(self, environment: Environment, namespace: str) -> None:
        self._environment = environment
        self._cluster = environment.cluster
        self._namespace = namespace
        self._manifests: dict[str, dict] = {}
        self._pods: dict[str, Pod] = {}
        self._pod_numbers = itertools.count(1)

    def start(self) -> None:
        """Starts to watch the Pods. The caller must call `tick` regularly."""
        threading.Thread(target=self._watch_pods, daemon=True).start()

    def pods(self) -> list[Pod]:
        """Returns the Pods that exist now."""
        return list(self._pods.values())

    def tick(self) -> None:
        """Advances every Pod by one step."""
        manifests = self._manifests.copy()
        for uid, manifest in manifests.items():
            if uid not in self._pods:
                self._pods[uid] = Pod(manifest, number=next(self._pod_numbers))
            self._pods[uid].manifest = manifest
        for pod in self.pods():
            if pod.uid in manifests:
                self._sync(pod)
            else:
                self._kill(pod)
                del self._pods[pod.uid]

    @abc.abstractmethod
    def _can_run(self, pod: Pod) -> bool:
        """Returns whether the kubelet starts the Pod. Otherwise, the Pod stays Pending."""

    @abc.abstractmethod
    def _start_container(self, pod: Pod) -> None:
        """Sets `pod.container`."""

    @abc.abstractmethod
    def _http_address(self, pod: Pod) -> str:
        """Returns the address of kubesup's HTTP API."""

    def _watch_pods(self) -> None:
        path = object_path(self._namespace, "Pod")
        with contextlib.suppress(Stopping):
            while True:
                try:
                    pods = self._cluster.get(path)
                    self._manifests = {pod["metadata"]["uid"]: pod for pod in pods["items"]}
                    for event in self._cluster.watch(path, pods["metadata"]["resourceVersion"]):
                        if event["type"] == "DELETED":
                            self._manifests.pop(event["object"]["metadata"]["uid"], None)
                        elif event["type"] in ("ADDED", "MODIFIED"):
                            self._manifests[event["object"]["metadata"]["uid"]] = event["object"]
                except ClusterError, OSError, ValueError, http.client.HTTPException:
                    self._environment.processes.sleep(0.5)

    def _sync(self, pod: Pod) -> None:
        if pod.container and pod.container.supervisor.poll() is not None:
            self._record_exit(pod, pod.container.supervisor.returncode % 256)

        if pod.terminating:
            self._terminate(pod)
            return
        if pod.next_start_at is None:
            if not self._can_run(pod):
                return
            if "nodeName" not in pod.manifest["spec"]:
                self._bind(pod)
            pod.next_start_at = time.monotonic() + START_DELAY
        elif pod.container is None:
            if time.monotonic() >= pod.next_start_at:
                self._start_container(pod)
        elif time.monotonic() >= pod.container.next_probe_at:
            self._probe(pod)
        self._publish_status(pod)

    def _bind(self, pod: Pod) -> None:
        self._write_pod("POST", f"{pod.name}/binding", {"metadata": {"name": pod.name}, "target": {"name": NODE_NAME}})

    def _pod_directory(self, pod: Pod) -> Path:
        """Returns a directory that survives a restart of the container, like an emptyDir volume."""
        directory = self._environment.directory / pod.uid
        directory.mkdir(exist_ok=True)
        return directory

    def _start_supervisor(self, pod: Pod, kubeconfig: Path, log: Path, variables: dict[str, str]) -> subprocess.Popen:
        root = self._pod_directory(pod) / "root"
        root.mkdir(exist_ok=True)
        command = [
            self._environment.kubesup,
            "run",
            f"--root={root}",
            f"--kubeconfig={kubeconfig}",
            f"--listen-http={self._http_address(pod)}",
        ]
        identity = {"POD_NAME": pod.name, "POD_NAMESPACE": self._namespace, "POD_UID": pod.uid, "POD_IP": pod.ip}
        return self._environment.processes.start(command, log, identity | variables)

    def _terminate(self, pod: Pod) -> None:
        if pod.stop_requested_at is None:
            pod.stop_requested_at = time.monotonic()
            if pod.container:
                pod.container.supervisor.terminate()
        if time.monotonic() - pod.stop_requested_at > pod.manifest["spec"]["terminationGracePeriodSeconds"]:
            self._kill(pod)
        if pod.container is None:
            self._write_pod("DELETE", pod.name, {"gracePeriodSeconds": 0, "preconditions": {"uid": pod.uid}})

    def _kill(self, pod: Pod) -> None:
        if pod.container is None:
            return
        self._environment.processes.kill(pod.container.supervisor)
        self._record_exit(pod, 137)

    def _record_exit(self, pod: Pod, exit_code: int) -> None:
        """Schedules a restart. The first is immediate, and later ones follow the CrashLoopBackOff schedule."""
        backoff = min(INITIAL_BACKOFF * 2 ** (pod.restarts - 1), MAX_BACKOFF) if pod.restarts else 0.5
        pod.ready = False
        pod.container = None
        pod.last_state = {"terminated": {"exitCode": exit_code, "reason": "Error"}}
        pod.next_start_at = time.monotonic() + backoff
        pod.restarts += 1

    def _probe(self, pod: Pod) -> None:
        passed = http_get(self._http_address(pod), "/readyz") is not None
        container = pod.container
        container.next_probe_at = time.monotonic() + PROBE_PERIOD
        container.failed_probes = 0 if passed else container.failed_probes + 1
        pod.ready = passed or (pod.ready and container.failed_probes < PROBE_FAILURE_THRESHOLD)

    def _publish_status(self, pod: Pod) -> None:
        summary = (pod.ready, pod.container is not None, pod.restarts)
        if summary == pod.published:
            return
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        waiting_reason = "CrashLoopBackOff" if pod.restarts else "ContainerCreating"
        container_status = {
            "name": pod.spec["name"],
            "image": pod.image,
            "imageID": pod.image,
            "ready": pod.ready,
            "restartCount": pod.restarts,
            "state": {"running": {}} if pod.container else {"waiting": {"reason": waiting_reason}},
            "lastState": pod.last_state,
        }
        status = {
            "phase": "Running" if pod.container or pod.restarts else "Pending",
            "podIP": pod.ip,
            "podIPs": [{"ip": pod.ip}],
            "conditions": [
                {"type": condition, "status": str(pod.ready), "lastTransitionTime": now}
                for condition in ("Ready", "ContainersReady")
            ],
            "containerStatuses": [container_status],
        }
        self._write_pod("PATCH", f"{pod.name}/status", {"metadata": {"uid": pod.uid}, "status": status})
        pod.published = summary

    def _write_pod(self, method: str, name: str, body: dict) -> None:
        """Changes a Pod, unless it has been deleted or replaced by a Pod with the same name."""
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            self._cluster.request(method, object_path(self._namespace, "Pod", name), body, content_type)
        except ClusterError as error:
            is_gone = error.status in (http.HTTPStatus.NOT_FOUND, http.HTTPStatus.CONFLICT)
            if not is_gone and "metadata.uid" not in str(error):
                raise


def http_get(address: str, path: str) -> str | None:
    """Returns the body of a response with status 200, or None after any failure."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=2)) as connection:
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.read().decode(errors="replace") if response.status == 200 else None
        except OSError, http.client.HTTPException:
            return None
