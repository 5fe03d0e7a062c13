#!/usr/bin/env python3
"""Runs examples/demo on a local control plane until Ctrl-C. README.md describes the environment variables."""

import sys

# Do not leave __pycache__ behind. This statement must precede the other imports.
# ruff: noqa: E402
sys.dont_write_bytecode = True

import contextlib
import ipaddress
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from cluster import PROGRAMS, REPOSITORY, Cluster, ClusterError, install, object_path
from kubelet import TICK, Container, Environment, Kubelet, Pod, http_get
from processes import STOP_SIGNALS, Processes, ignore_stop_signals

EXAMPLE = REPOSITORY / "examples/demo"
NAMESPACE = "default"
REPLICAS = 3
SCALED_REPLICAS = 5
# The address of demo-0. Linux routes all of 127.0.0.0/8 to the loopback interface.
FIRST_HOST = ipaddress.ip_address("127.0.0.10")
READY_TIMEOUT = 180
TOKEN_LIFETIME = 365 * 24 * 60 * 60

INTRODUCTION = """\
This demo runs the StatefulSet in examples/demo, with leader election and canary rollouts.
The Kubernetes API server, its controllers, kubesup and the web server in each Pod are real.
The kubelet is simulated: Pods are local processes, so kubectl logs, exec and port-forward do not work.
It runs only this web server: it ignores images and commands, and other workloads stay pending.
"""


class DemoError(Exception):
    """The demo cannot continue."""


@dataclass(frozen=True)
class Ports:
    """The ports of the web server and of kubesup's HTTP API, which are the same in every Pod."""

    program: int
    api: int


@dataclass(frozen=True)
class Row:
    """The observed state of a Pod."""

    status: str
    role: str = "-"
    response: str = "-"


class DemoKubelet(Kubelet):
    """A kubelet that runs the example's package in each Pod, with a token of the Pod's ServiceAccount."""

    def __init__(self, environment: Environment, ports: Ports) -> None:
        super().__init__(environment, NAMESPACE)
        self._ports = ports

    def _can_run(self, pod: Pod) -> bool:
        # There are no images, so other workloads cannot run.
        owners = pod.manifest["metadata"].get("ownerReferences", [])
        return any((owner["kind"], owner["name"]) == ("StatefulSet", "demo") for owner in owners)

    def _start_container(self, pod: Pod) -> None:
        account = object_path(NAMESPACE, "ServiceAccount", pod.manifest["spec"].get("serviceAccountName", "default"))
        response = self._cluster.request("POST", f"{account}/token", {"spec": {"expirationSeconds": TOKEN_LIFETIME}})
        kubeconfig = self._pod_directory(pod) / "kubeconfig"
        self._cluster.write_kubeconfig(kubeconfig, json.loads(response)["status"]["token"])
        variables = {
            "KUBESUP_PACKAGE": str(EXAMPLE),
            "DEMO_HOST": host(pod),
            "PATH": f"{self._environment.directory}:{os.environ['PATH']}",
        }
        log = self._environment.directory / f"{pod.name}.log"
        pod.container = Container(self._start_supervisor(pod, kubeconfig, log, variables))

    def _record_exit(self, pod: Pod, exit_code: int) -> None:
        # If the user kills a supervisor, its web server must release the port, as it would in a container.
        self._environment.processes.kill_orphans(f"POD_UID={pod.uid}")
        super()._record_exit(pod, exit_code)

    def _http_address(self, pod: Pod) -> str:
        return f"{host(pod)}:{self._ports.api}"


class Monitor:
    """Queries the Pods, and prints each change."""

    def __init__(self, kubelet: Kubelet, ports: Ports) -> None:
        self._kubelet = kubelet
        self._ports = ports
        self._rows: dict[str, Row] = {}
        self._failure: str | None = None

    def is_ready(self) -> bool:
        """Returns whether all Pods are ready, one is the leader, and the group has a revision to roll back to."""
        rows = [self._observe(pod) for pod in self._kubelet.pods()]
        roles = sorted(row.role for row in rows if row.status == "ready")
        is_stable = any(rollout["phase"] == "Complete" and rollout["stable"] for rollout in self._rollouts())
        return roles == ["follower"] * (REPLICAS - 1) + ["leader"] and is_stable

    def print_changes(self) -> None:
        now = time.strftime("%H:%M:%S")
        rows = {pod.name: self._observe(pod) for pod in self._kubelet.pods()}
        for name in sorted(rows | self._rows):
            row = rows.get(name, Row("deleted"))
            if row != self._rows.get(name):
                print_row(now, name, row)
        self._rows = rows

        if rollouts := self._rollouts():
            failure = next((rollout["failure"] for rollout in rollouts if rollout["failure"]), None)
            if failure and failure != self._failure:
                print(f"{now}  kubesup reports: {failure}")
            self._failure = failure

    def _observe(self, pod: Pod) -> Row:
        if pod.container is None:
            return Row("terminating" if pod.terminating else "exited" if pod.restarts else "pending")
        status = "terminating" if pod.terminating else "ready" if pod.ready else "not ready"
        members = self._query(pod, "/v1/members").get("members", [])
        role = next((member["role"] for member in members if member["is_self"]), None)
        # An edit can move the web server to another port. It cannot be listening on kubesup's port.
        port = self._query(pod, "/services/demo/default/config").get("server", {}).get("port")
        if port is None or port == self._ports.api or not 0 < port < 65536:
            port = self._ports.program
        page = http_get(f"{host(pod)}:{port}", "/")
        if page is None:
            return Row(status, role or "-", "(no response)")
        greeting, _, peers = page.partition("\n")
        return Row(status, role or "-", f"{greeting} (peers: {peers.count('(')})")

    def _rollouts(self) -> list[dict]:
        statuses = [self._query(pod, "/v1/status") for pod in self._kubelet.pods() if pod.container]
        return [status["rollout"] for status in statuses if status.get("rollout")]

    def _query(self, pod: Pod, path: str) -> dict:
        return json.loads(http_get(f"{host(pod)}:{self._ports.api}", path) or "{}")


def print_row(timestamp: str, name: str, row: Row) -> None:
    print(f"{timestamp:8}  {name:6}  {row.status:11}  {row.role:8}  {row.response}")


def host(pod: Pod) -> str:
    """Returns the loopback address for a Pod's ordinal."""
    return str(FIRST_HOST + int(pod.name.removeprefix("demo-")))


def reserve_port(variable: str, default: int, cleanup: contextlib.ExitStack) -> int:
    """Returns the port in an environment variable, if the Pods can listen on it."""
    text = os.environ.get(variable) or str(default)
    if not text.isdecimal() or not 1024 <= int(text) <= 65535:
        raise DemoError(f'invalid {variable} "{text}": expected a port from 1024 to 65535')
    port = int(text)
    try:
        # This listener keeps a second demo from taking the port before the Pods start.
        cleanup.enter_context(socket.create_server((str(FIRST_HOST - 1), port)))
        for ordinal in range(SCALED_REPLICAS):
            socket.create_server((str(FIRST_HOST + ordinal), port)).close()
    except OSError as error:
        raise DemoError(
            f"port {port} ({variable}) is unavailable: {os.strerror(error.errno)}; stop the program that uses it, "
            "or choose two free ports, as in: make demo-cluster DEMO_PORT=18080 DEMO_API_PORT=19631"
        ) from error
    return port


def run(*command: str | Path, stdin: str = "") -> str:
    """Runs a command, and returns its output."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=REPOSITORY, check=False)
    if result.returncode != 0:
        raise DemoError(f"{command[0]} failed: {result.stderr.strip()}")
    return result.stdout


def write_wrapper(path: Path, program: Path, cluster: Cluster) -> None:
    """Writes a script that runs a client against the demo's cluster, without the user's kubeconfig, cache or proxy."""
    variables = [f"KUBECONFIG={cluster.kubeconfig}", f"KUBECACHEDIR={path.with_name('cache')}", "KUBERC=off"]
    command = shlex.join(["env", "-u", "HTTPS_PROXY", "-u", "https_proxy", *variables, str(program)])
    path.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    path.chmod(0o700)


def apply_example(kubectl: Path, ports: Ports) -> None:
    """Applies the example's manifests, and adds the settings and permissions for leader election and Events."""
    manifests = json.loads(run(kubectl, "apply", "--dry-run=client", "--validate=false", "-o=json", "-f", EXAMPLE))
    objects = {(item["kind"], item["metadata"]["name"]): item for item in manifests["items"]}
    objects["ConfigMap", "demo-config"]["data"]["server.port"] = str(ports.program)
    annotations = objects["StatefulSet", "demo"]["spec"]["template"]["metadata"]["annotations"]
    annotations.update({"kubesup.dev/topology": "leader", "kubesup.dev/role-label": "true"})
    objects["Role", "demo"]["rules"] += [
        {"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]},
        {"apiGroups": [""], "resources": ["events"], "verbs": ["create", "patch"]},
        {
            "apiGroups": ["coordination.k8s.io"],
            "resources": ["leases"],
            "resourceNames": ["kubesup.demo.default"],
            "verbs": ["list", "watch", "create", "update"],
        },
    ]
    run(kubectl, "apply", "--validate=false", "-f", "-", stdin=json.dumps(manifests))


def print_commands(directory: Path, ports: Ports) -> None:
    prefix = shlex.quote(str(directory))

    def edit(key: str, value: str) -> str:
        return f"{prefix}/kubectl patch configmap demo-config -p {shlex.quote(json.dumps({'data': {key: value}}))}"

    print(f"""
The demo is ready. demo-0 serves http://{FIRST_HOST}:{ports.program}/, demo-1 uses {FIRST_HOST + 1}, and so on.
The status page of demo-0 is at http://{FIRST_HOST}:{ports.api}/.
Run these commands one at a time in another terminal, and watch the table below.

  # Query the supervisor of demo-0.
  curl -sS --noproxy '*' http://{FIRST_HOST}:{ports.api}/services

  # Make a good edit. One Pod, the canary, tries it first. The other Pods follow if the canary stays healthy.
  {edit("greeting", "Good morning")}

  # Wait for the result of the last edit.
  {prefix}/kubesup rollout status statefulset/demo --wait --timeout 5m

  # Make a bad edit: a port that is in use. Expect the canary to fail and roll back while the other Pods serve.
  {edit("server.port", str(ports.api))}

  # Wait for the rollback. This command fails, and prints the cause.
  {prefix}/kubesup rollout status statefulset/demo --wait --timeout 5m

  # Scale up. After the rollback, new Pods start with the last good configuration.
  {prefix}/kubectl scale statefulset demo --replicas {SCALED_REPLICAS}

  # Delete the leader. The other Pods elect a new leader.
  {prefix}/kubectl delete pod -l kubesup.dev/role=leader

  # Revert the bad edit. Until you do, later edits also fail.
  {edit("server.port", str(ports.program))}

  # Show the logs of all Pods. Use this command instead of kubectl logs.
  tail -n +1 {prefix}/demo-*.log

Press Ctrl-C to stop the demo and remove its files.
""")


def run_demo(cleanup: contextlib.ExitStack) -> None:
    """Runs until an error or a signal raises an exception."""
    kubesup = shutil.which(os.environ.get("KUBESUP", ""))
    if kubesup is None:
        raise DemoError("KUBESUP is not the path of a kubesup binary; run make demo-cluster")
    if shutil.which("rustc") is None:
        raise DemoError("rustc is not in PATH; install Rust with rustup")
    ports = Ports(reserve_port("DEMO_PORT", 8080, cleanup), reserve_port("DEMO_API_PORT", 9631, cleanup))

    # The cleanup runs in reverse order: kill the processes, and then remove the files.
    directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="kubesup-")))
    processes = cleanup.enter_context(Processes())
    cleanup.callback(ignore_stop_signals)
    # A child that is killed cannot remove its own temporary files.
    os.environ["TMPDIR"] = str(directory)
    kubectl = install(*PROGRAMS, "kubectl")["kubectl"]

    print(INTRODUCTION)
    print("Compiling the web server...")
    run("rustc", "--edition=2024", "-o", directory / "demo", EXAMPLE / "demo.rs")
    print("Starting etcd, the API server and the controllers...")
    cluster = Cluster(processes, directory)
    cluster.start()
    environment = Environment(processes, cluster, Path(kubesup).resolve(), directory)
    write_wrapper(directory / "kubectl", kubectl, cluster)
    write_wrapper(directory / "kubesup", environment.kubesup, cluster)

    print(f"Waiting for {REPLICAS} ready Pods and a leader...")
    apply_example(directory / "kubectl", ports)
    kubelet = DemoKubelet(environment, ports)
    kubelet.start()
    monitor = Monitor(kubelet, ports)

    def tick() -> None:
        time.sleep(TICK)
        cluster.check_running()
        kubelet.tick()

    deadline = time.monotonic() + READY_TIMEOUT
    while not monitor.is_ready():
        if time.monotonic() > deadline:
            logs = "".join(f"\n{log.name}:\n{log.read_text()[-1000:]}" for log in sorted(directory.glob("demo-*.log")))
            raise DemoError(f"the Pods are not ready after {READY_TIMEOUT} seconds{logs}")
        tick()

    print_commands(directory, ports)
    print_row("TIME", "POD", Row("STATUS", "ROLE", "RESPONSE"))
    while True:
        monitor.print_changes()
        tick()


def exit_on_signal(_number: int, _frame: object) -> None:
    """Unwinds the main thread, which runs the cleanup. A signal is the normal way to stop the demo."""
    ignore_stop_signals()
    sys.exit(0)


def main() -> None:
    sys.stdout.reconfigure(line_buffering=True)
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    try:
        with contextlib.ExitStack() as cleanup:
            run_demo(cleanup)
    except (DemoError, ClusterError, OSError) as error:
        sys.exit(f"cannot run the demo: {error}")


if __name__ == "__main__":
    main()
