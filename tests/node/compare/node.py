"""Reads the test node's API server and processes. The comparison runs in the node's PID and network namespaces."""

import contextlib
import json
import os
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPSConnection
from pathlib import Path


@dataclass(frozen=True)
class Process:
    pid: int
    start_time: int
    name: str = field(compare=False)
    process_group: int = field(compare=False)

    def path(self, path: str) -> Path:
        """Returns the location of a file in the process's container."""
        return Path(f"/proc/{self.pid}/root{path}")


@dataclass(frozen=True)
class Pod:
    name: str
    uid: str
    address: str | None
    node: str
    """The name of the node, which is empty until the Pod is scheduled."""
    role: str | None
    """The value of kubesup's role label."""
    template: str
    """The hash of the template from which the controller created the Pod."""
    is_ready: bool
    is_deleted: bool
    restarts: int
    container_id: str | None
    """The ID of the main container while it runs."""
    container_spec: dict

    @staticmethod
    def parse(manifest: dict) -> Pod:
        metadata, status = manifest["metadata"], manifest["status"]
        labels = metadata["labels"]
        container_spec = manifest["spec"]["containers"][0]
        containers = {container["name"]: container for container in status.get("containerStatuses", [])}
        main = containers.get(container_spec["name"], {})
        conditions = {condition["type"]: condition["status"] for condition in status.get("conditions", [])}
        return Pod(
            name=metadata["name"],
            uid=metadata["uid"],
            address=status.get("podIP"),
            node=manifest["spec"].get("nodeName", ""),
            role=labels.get("kubesup.dev/role"),
            template=labels.get("pod-template-hash") or labels["controller-revision-hash"],
            is_ready=conditions.get("Ready") == "True",
            is_deleted="deletionTimestamp" in metadata,
            restarts=main.get("restartCount", 0),
            container_id=main["containerID"].partition("://")[2] if "running" in main.get("state", {}) else None,
            container_spec=container_spec,
        )

    def processes(self, name: str | None = None) -> list[Process]:
        """Returns the processes of the main container, or those with a name. The oldest is first."""
        # cgroup v1 has a hierarchy for each controller.
        hierarchy = Path("/sys/fs/cgroup/memory" if os.path.isdir("/sys/fs/cgroup/memory") else "/sys/fs/cgroup")
        pods = hierarchy / (os.environ["NODE_CGROUP"] + self.node.removeprefix("node")) / "kubepods"
        pids = []
        for class_of_service in ("besteffort", "burstable", ""):
            # The container can exit at any time.
            with contextlib.suppress(OSError):
                cgroup = pods / class_of_service / f"pod{self.uid}" / str(self.container_id)
                pids += (cgroup / "cgroup.procs").read_text().split()
        processes = []
        for pid in pids:
            with contextlib.suppress(OSError):
                command, _, fields = Path(f"/proc/{pid}/stat").read_text().partition("(")[2].rpartition(")")
                if name in (None, command):
                    values = fields.split()
                    processes.append(Process(int(pid), int(values[19]), command, process_group=int(values[2])))
        return sorted(processes, key=lambda process: (process.start_time, process.pid))

    def main_process(self, name: str) -> Process | None:
        """Returns the oldest process with a name, unless the leader of its process group has exited.

        A worker can outlive its main process, for example while the kernel kills the container's processes.
        """
        processes = self.processes()
        pids = {process.pid for process in processes}
        return next((process for process in processes if process.name == name and process.process_group in pids), None)

    def has_in_volume(self, text: str) -> bool:
        """Returns whether the kubelet has written a text to one of the Pod's ConfigMap or Secret volumes."""
        volumes = Path(os.environ["NODE_WORK"]) / "kubelet/pods" / self.uid / "volumes"
        files = [*volumes.glob("*~configmap/*/[!.]*"), *volumes.glob("*~secret/*/[!.]*")]
        try:
            return any(text in file.read_text() for file in files)
        except FileNotFoundError:
            # The kubelet is replacing the files.
            return False


class ApiServer:
    """A client for frequent requests, for which kubectl would use too much CPU time."""

    def __init__(self, token: str | None = None) -> None:
        """Uses the administrator's token by default."""
        command = [os.environ["KUBECTL"], "config", "view", "--raw", "--output=json"]
        config = json.loads(subprocess.check_output(command))
        cluster = config["clusters"][0]["cluster"]
        self._address = cluster["server"].removeprefix("https://")
        self._context = ssl.create_default_context(cafile=cluster["certificate-authority"])
        self._headers = {"Authorization": f"Bearer {token or config['users'][0]['user']['token']}"}

    def connect(self, method: str, path: str, body: dict | None = None) -> HTTPSConnection:
        """Sends a request on a new connection."""
        connection = HTTPSConnection(self._address, context=self._context)
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {**self._headers, "Content-Type": content_type}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection

    def request(self, method: str, path: str, body: dict | None = None) -> dict | None:
        """Returns the response, or None if the object does not exist."""
        with contextlib.closing(self.connect(method, path, body)) as connection:
            response = connection.getresponse()
            content = response.read()
        if response.status == 404:
            return None
        if response.status >= 300:
            raise HTTPException(f"{method} {path}: {content.decode()}")
        return json.loads(content)


class PodWatch:
    """Keeps a list of the Pods in a new namespace, and reports each change."""

    def __init__(self, api: ApiServer, namespace: str, on_change: Callable[[Pod], None]) -> None:
        # Without a version, the API server waits for its cache to catch up, which an old etcd cannot confirm.
        self._connection = api.connect("GET", f"/api/v1/namespaces/{namespace}/pods?watch=true&resourceVersion=0")
        self._response = self._connection.getresponse()
        self._on_change = on_change
        self._pods: dict[str, Pod] = {}
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def pods(self) -> list[Pod]:
        """Returns the Pods by name, including those that are being deleted."""
        if not self._thread.is_alive():
            raise HTTPException("the watch of the Pods has ended")
        return sorted(self._pods.copy().values(), key=lambda pod: pod.name)

    def close(self) -> None:
        with contextlib.suppress(OSError):
            # The method of the TLS socket would stop decrypting while the thread still reads.
            socket.socket.shutdown(self._connection.sock, socket.SHUT_RDWR)
        self._thread.join()
        self._connection.close()

    def _read(self) -> None:
        with contextlib.suppress(OSError, HTTPException):
            for line in self._response:
                event = json.loads(line)
                if event["type"] == "ERROR":
                    raise RuntimeError(f"cannot watch the Pods: {event['object']['message']}")
                pod = Pod.parse(event["object"])
                if event["type"] == "DELETED":
                    del self._pods[pod.uid]
                else:
                    self._on_change(pod)
                    self._pods[pod.uid] = pod
