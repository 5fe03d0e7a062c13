"""Provides the namespace, the timeline, the conditions and the commands that every kind of trial uses."""

import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from load import SOURCE_NETWORK
from node import ApiServer, Pod, PodWatch

# The seconds to wait for something that must happen. Only a failing trial waits that long.
TIMEOUT = 150


class Violation(Exception):
    """A condition does not hold. The trial ends."""


def prepare_node() -> None:
    """Prepares the files and the network for the clients."""
    # Helm warns about a file that other users can read.
    os.chmod(os.environ["KUBECONFIG"], 0o600)
    os.environ["KUBECACHEDIR"] = f"{os.environ['NODE_WORK']}/cache"
    # Without a fixed address, the bridge's address changes when a Pod is deleted, and the other Pods lose packets.
    # The CNI plugin adopts a bridge that already exists.
    if subprocess.run(["ip", "link", "show", "cni0"], capture_output=True).returncode != 0:
        subprocess.run(["ip", "link", "add", "cni0", "address", "02:00:0a:f4:00:01", "type", "bridge"], check=True)
    subprocess.run(["ip", "route", "replace", "local", SOURCE_NETWORK, "dev", "lo"], check=True)


class BaseTrial:
    def __init__(self, api: ApiServer, namespace: str, directory: Path) -> None:
        self.namespace = namespace
        self._api = api
        self._directory = directory
        self._started = time.monotonic()
        self._seen: dict[str, Pod] = {}

    def _create_namespace(self, pod_security: str) -> None:
        """Replaces the namespace of any earlier comparison on the same node, and starts to watch its Pods."""
        self._directory.mkdir(parents=True)
        path = f"/api/v1/namespaces/{self.namespace}"
        if self._api.request("DELETE", path):
            self.wait_until("the previous namespace is deleted", lambda: not self._api.request("GET", path))
        labels = {"pod-security.kubernetes.io/enforce": pod_security}
        self._api.request("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        self._watch = PodWatch(self._api, self.namespace, self._record)

    def _record(self, pod: Pod) -> None:
        previous = self._seen.get(pod.uid)
        self._seen[pod.uid] = pod
        state = (pod.is_ready, pod.restarts, pod.is_deleted)
        if not previous or state != (previous.is_ready, previous.restarts, previous.is_deleted):
            self.log(f"{pod.name}: ready={pod.is_ready} restarts={pod.restarts} deleted={pod.is_deleted}")

    def _save_state(self, containers_flag: str) -> None:
        commands = {
            "pods.yaml": ["get", "pods", "--output=yaml"],
            "config-maps.yaml": ["get", "configmaps", "--output=yaml"],
            "events": ["get", "events", "--sort-by=.lastTimestamp"],
        }
        for pod in self._watch.pods():
            commands[f"{pod.name}.log"] = ["logs", pod.name, "--timestamps", containers_flag]
            if pod.restarts:
                commands[f"{pod.name}.previous.log"] = [*commands[f"{pod.name}.log"], "--previous"]
        for name, arguments in commands.items():
            with open(self._directory / name, "w") as file:
                command = [os.environ["KUBECTL"], f"--namespace={self.namespace}", *arguments]
                subprocess.run(command, stdout=file, stderr=subprocess.STDOUT)

    def log(self, message: str) -> None:
        with open(self._directory / "timeline", "a") as timeline:
            timeline.write(f"{time.strftime('%T')} {time.monotonic() - self._started:6.1f} {message.rstrip()}\n")

    # Conditions

    def expect(self, condition: object, description: str) -> None:
        if not condition:
            raise Violation(f"expected that {description}")

    def wait_until[T](self, description: str, condition: Callable[[], T], seconds: float = TIMEOUT) -> T:
        """Returns the first true value of the condition."""
        self.log(f"waiting until {description}")
        deadline = time.monotonic() + seconds
        while not (value := condition()):
            if time.monotonic() > deadline:
                raise Violation(f"timed out after {seconds} s waiting until {description}")
            time.sleep(0.5)
        return value

    def observe(self, seconds: float) -> None:
        """Keeps measuring, to show that something does not happen."""
        self.log(f"observing for {seconds} s")
        time.sleep(seconds)

    # Commands

    def _execute(self, command: list[str], timeout: float, stdin: str = "") -> tuple[int | None, str, str]:
        """Returns the exit status, the output and the error output. The status is None after the timeout."""
        self.log(f"$ {Path(command[0]).name} {' '.join(command[1:])}")
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, errors="replace") as process:
            try:
                output, errors = process.communicate(stdin, timeout)
                return process.returncode, output, errors
            except subprocess.TimeoutExpired:
                process.kill()
                return None, *process.communicate()

    def _output_of(self, variable: str, *arguments: str, stdin: str = "") -> str:
        """Runs the client that an environment variable names. The command must succeed."""
        command = [os.environ[variable], *arguments, f"--namespace={self.namespace}"]
        status, output, errors = self._execute(command, TIMEOUT, stdin)
        if status != 0:
            outcome = "timed out" if status is None else f"failed: {errors}"
            raise Violation(f"{Path(command[0]).name} {' '.join(arguments[:3])} {outcome}")
        return output

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self._output_of("KUBECTL", *arguments, stdin=stdin)

    # Pods

    def current(self, pod: Pod) -> Pod:
        """Returns the latest state of a Pod."""
        return self._seen[pod.uid]

    def kill_container(self, pod: Pod) -> None:
        """Kills the main container, and waits until the kubelet has started another."""
        pod = self.current(pod)
        self.log(f"killing the container of {pod.name}")
        os.kill(pod.processes()[0].pid, signal.SIGKILL)
        self.wait_until(f"{pod.name} restarts", lambda: self.current(pod).restarts > pod.restarts)
