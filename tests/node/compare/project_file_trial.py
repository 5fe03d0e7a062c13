"""Deploys nginx with the user's own file: with a rolling update, with a reload sidecar, or with `init --file`."""

import contextlib
import dataclasses
import json
import shutil
import time
from collections.abc import Callable, Iterator
from http import HTTPStatus

from load import Client, Load
from programs import NGINX
from project_trial import GATE_TIMEOUT, ProjectTrial, replace_in
from proxy_clients import UPGRADE, Backend, get, keep_alive_works, websocket_works
from trial import HERE, Gate, Result, Trial, Way

ALTERNATIVES = HERE / "project/file"
PORT = 80
FILE_FLAG = "--file=default.conf=/etc/nginx/conf.d/default.conf"
# The README's command, with the parts of the nginx recipe that a scenario can replace.
README_FLAGS = [
    FILE_FLAG,
    f"--health-check=http://pod-ip:{PORT}/",
    "--check=nginx -t",
    "--reconfigure=signal:HUP",
    "--reconfigure-confirm=workers",
]
# The properties that `init` would read from the image in a registry.
IMAGE_FLAGS = ["--image=nginx:1", f"--port={PORT}", "--user=0", "--stop-signal=QUIT"]
IMAGE_COMMAND = ["/docker-entrypoint.sh", "nginx", "-g", "daemon off;"]
SIDECAR_KUSTOMIZATION = """generatorOptions: {disableNameSuffixHash: true}
patches: [{path: sidecar.yaml, target: {group: apps}}]
"""
# The number of connections of each kind, and of cached pages.
CLIENTS = 30
# The requests per second to each Pod that measure an error of less than a second.
SAMPLING_RATE = 20


def respond_with(edit: str) -> str:
    """Returns the directive with which nginx reports an edit."""
    return f"return 200 edit-{edit}"


def delayed_command(seconds: int) -> list[str]:
    """Returns the image's command, for a program that needs time to start."""
    return ["sh", "-c", f'sleep {seconds}; exec "$@"', "sh", *IMAGE_COMMAND]


class ProjectFileTrial(ProjectTrial):
    # The image starts as root.
    pod_security = "baseline"

    def run(self, steps: Callable[[Trial], None], keep: bool) -> Result:
        with contextlib.ExitStack() as self._resources:
            self._backend = self._resources.enter_context(contextlib.closing(Backend()))
            return super().run(steps, keep)

    def record(self, row: str, value: str) -> None:
        """Adds a cell to the table of docs/measurements.md."""
        self.log(f"{row}: {value}")
        self.result.measurements[row] = value

    # Releases

    def _default_conf(self, directive: str) -> str:
        text = (ALTERNATIVES / "files/default.conf").read_text()
        return text.replace("BACKEND", self._backend.address).replace("DIRECTIVE", directive)

    def _extend_kustomization(self, text: str) -> None:
        with open(self._project / "kustomization.yaml", "a") as file:
            file.write(text)

    def _copy_alternative(self, kind: str, replicas: int) -> None:
        shutil.copytree(ALTERNATIVES, self._project)
        replace_in(self._manifest, "replicas: 3", f"replicas: {replicas}")
        if kind == "StatefulSet":
            replace_in(self._manifest, "kind: Deployment", "kind: StatefulSet")
            replace_in(
                self._manifest, "  replicas:", "  serviceName: app\n  podManagementPolicy: Parallel\n  replicas:"
            )
            # The new Pod cannot start while nginx waits for its WebSockets, so a long grace period would be an outage.
            replace_in(self._manifest, "terminationGracePeriodSeconds: 30", "terminationGracePeriodSeconds: 11")
        if self.way is Way.SIDECAR:
            self._extend_kustomization(SIDECAR_KUSTOMIZATION)

    def _set_command(self, command: list[str]) -> None:
        replace_in(self._manifest, "image: nginx:1", f"image: nginx:1\n          command: {json.dumps(command)}")

    def deploy_file(
        self, kind: str = "Deployment", replicas: int = 3, startup_seconds: int = 0, min_ready_seconds: int = 0
    ) -> None:
        """Deploys the edit "first", and starts to measure. `min_ready_seconds` applies only to the alternatives."""
        command = delayed_command(startup_seconds) if startup_seconds else IMAGE_COMMAND
        self._program = dataclasses.replace(NGINX, container="main")
        self._values, self.client = {"kind": kind, "replicas": replicas}, Client(NGINX.request, PORT)
        if self.way is Way.KUBESUP:
            (self._directory / "default.conf").write_text(self._default_conf(respond_with("first")))
            workload = [f"--kind={kind.lower()}", f"--replicas={replicas}"]
            self.run_init(*README_FLAGS, *workload, *IMAGE_FLAGS, "--", *command)
        else:
            self._copy_alternative(kind, replicas)
            self._set_command(command)
            replace_in(self._manifest, "  replicas:", f"  minReadySeconds: {min_ready_seconds}\n  replicas:")
        self._deploy_first_edit()

    def deploy_restarting(
        self, startup_seconds: int = 0, grace_seconds: int = 30, health_path: str = "/", timeout_seconds: int = 300
    ) -> None:
        """Like `deploy_file`, but an edit restarts nginx. `timeout_seconds` is the `rollout-timeout`."""
        self._program = dataclasses.replace(NGINX, container="main")
        self._values, self.client = {}, Client(NGINX.request, PORT)
        command = delayed_command(startup_seconds)
        if self.way is Way.KUBESUP:
            (self._directory / "default.conf").write_text(self._default_conf(respond_with("first")))
            flags = [FILE_FLAG, f"--health-check=http://pod-ip:{PORT}{health_path}", "--reconfigure=restart"]
            self.run_init("--recipe=none", *flags, *IMAGE_FLAGS, "--", *command)
            timeout = f"kubesup.dev/rollout-timeout: {timeout_seconds}s"
            replace_in(self._manifest, "(?m)^        (?=kubesup.dev/rollout: )", f"        {timeout}\n        ")
            grace = f"terminationGracePeriodSeconds: {grace_seconds}"
            replace_in(self._manifest, "(?m)^      containers:", f"      {grace}\n      containers:")
        else:
            self._copy_alternative("Deployment", replicas=3)
            replace_in(self._manifest, "GracePeriodSeconds: 30", f"GracePeriodSeconds: {grace_seconds}")
            replace_in(self._manifest, "path: /,", f"path: {health_path},")
            self._set_command(command)
        self._deploy_first_edit()

    def create_with_flags(self, *flags: str, replicas: int = 3, stability_window: int | None = None) -> None:
        """Creates the files of a Deployment. Each flag replaces the README's flag with the same name."""
        self._program = dataclasses.replace(NGINX, container="main")
        self._values, self.client = {"replicas": replicas}, Client(NGINX.request, PORT)
        if self.way is not Way.KUBESUP:
            self._copy_alternative("Deployment", replicas)
            return
        (self._directory / "default.conf").write_text(self._default_conf(respond_with("first")))
        by_name = {flag.partition("=")[0]: flag for flag in [*README_FLAGS, *flags]}
        self.run_init(*by_name.values(), f"--replicas={replicas}", *IMAGE_FLAGS, "--", *IMAGE_COMMAND)
        if stability_window:
            replace_in(self._manifest, r"stability-window: \d+s", f"stability-window: {stability_window}s")

    def probe_dependency(self) -> None:
        """Makes the control's probe test the backend, and tolerate a failure for as long as kubesup's defaults do."""
        if self.way is not Way.KUBESUP:
            replace_in(self._manifest, "path: /,", "path: /dependency,")
            replace_in(self._manifest, "periodSeconds: 1,", "periodSeconds: 5,")

    def start_first_edit(self) -> None:
        """Starts to measure as soon as every Pod is Ready, which is before the end of its stability window."""
        self.apply_file(respond_with("first"))
        self.start_load()

    def _deploy_first_edit(self) -> None:
        self.start_first_edit()
        self.expect_success()
        if self.way is not Way.KUBESUP:
            self.kubectl("rollout", "status", self.workload)
        self.result.gates, self.result.gate_seconds = [], 0

    def apply_file(self, directive: str) -> None:
        """Changes the directive for the path /, applies the project, and does not wait."""
        (self._project / "files/default.conf").write_text(self._default_conf(directive))
        self.apply_project()

    def begin_edit(self, edit: str) -> None:
        """Applies a good edit, and does not wait."""
        self._edit = edit
        self.apply_file(respond_with(edit))

    def complete_edit(self, edit: str) -> tuple[float, float]:
        """Applies a good edit. Returns the seconds until every Pod serves it, and until it is reported as complete."""
        started = time.monotonic()
        self.begin_edit(edit)
        self._wait_for_pods(edit)
        served = time.monotonic() - started
        # A sidecar has no command that reports the result.
        if self.way is Way.KUSTOMIZE:
            self.kubectl("rollout", "status", self.workload)
        self.expect_gate(Gate.SUCCESS, seconds=GATE_TIMEOUT)
        complete = time.monotonic() - started
        self.expect_service(edit)
        self.wait_for_termination()
        return served, complete

    def upgrade_image(self) -> None:
        """Adds the next image to the next edit."""
        self._extend_kustomization('images: [{name: nginx, newTag: "2"}]\n')

    def undo_release(self) -> str:
        """Runs `kubectl rollout undo`, and returns the edit that the Pods of the first image serve."""
        self.kubectl("rollout", "undo", self.workload)
        self.wait_until("every Pod has the first template", lambda: self.old_pods() == self.pods())
        self.kubectl("rollout", "status", self.workload)
        self._edit = self.wait_until("a Pod responds", lambda: self.request(self.pods()[0]).edit)
        self.expect_success()
        return self._edit

    # Clients

    def open_connections(self) -> None:
        """Opens WebSockets and idle HTTP connections through the Service."""
        address = self.service_address()
        connections = [self._resources.enter_context(self.client.connect(address)) for _ in range(2 * CLIENTS)]
        self._websockets, self._idle_connections = connections[:CLIENTS], connections[CLIENTS:]
        for connection in self._websockets:
            self.expect(get(connection, "/socket", UPGRADE) == HTTPStatus.SWITCHING_PROTOCOLS, "a WebSocket opens")
        self.expect(self.closed_websockets() == self.closed_idle_connections() == 0, "every connection works")

    def close_connections(self) -> None:
        for connection in self._websockets + self._idle_connections:
            connection.close()

    def set_backend_down(self, is_down: bool) -> None:
        self.log(f"the backend is {'down' if is_down else 'up'}")
        self._backend.is_down = is_down

    def closed_websockets(self) -> int:
        return sum(not websocket_works(connection) for connection in self._websockets)

    def closed_idle_connections(self) -> int:
        return sum(not keep_alive_works(connection) for connection in self._idle_connections)

    def _request_pages(self, address: str) -> None:
        for page in range(CLIENTS):
            with self.client.connect(address) as connection:
                self.expect(get(connection, f"/pages/{page}") == HTTPStatus.OK, f"{address} serves page {page}")

    def fill_caches(self) -> None:
        for pod in self.pods():
            self._request_pages(pod.address)
        self.expect(self.cache_misses() == 0, "every page is cached")

    def cache_misses(self) -> int:
        """Requests each page through the Service, and returns the number of requests that reach the backend."""
        before = self._backend.pages_served
        self._request_pages(self.service_address())
        return self._backend.pages_served - before

    # Errors

    def error_seconds(self) -> float | None:
        """Returns the time from the first failed request to the Service until the last, or None if none has failed."""
        times = self._load.failure_times.copy()
        return max(times) - min(times) if times else None

    @contextlib.contextmanager
    def measure_harm(self) -> Iterator[list[float]]:
        """Sends requests to each Pod. Afterward, the list has the seconds of errors of each Pod that failed one."""
        seconds: list[float] = []
        loads = [
            Load(Client(NGINX.request, PORT), pod.address, lambda: [], lambda _: None, rate=SAMPLING_RATE)
            for pod in self.pods()
        ]
        try:
            yield seconds
        finally:
            for load in loads:
                load.stop()
        failures = [load.failure_times for load in loads if load.failure_times]
        seconds.extend(max(times) - min(times) + 1 / SAMPLING_RATE for times in failures)

    def expect_lasting_outage(self, seconds: float) -> None:
        """Waits until no Pod works, and expects that no request to the Service succeeds for some time."""
        self.wait_until("no Pod works", lambda: not any(pod.is_ready or self.request(pod).edit for pod in self.pods()))
        self.wait_for_termination()
        start = len(self._load.responses)
        self.observe(seconds)
        responses = self._load.responses[start:]
        self.expect(responses and not any(response.edit for response in responses), "every request fails")
