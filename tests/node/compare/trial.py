"""Runs one scenario in one way, in its own namespace. `Trial` has the steps and the assertions that scenarios use."""

import contextlib
import enum
import itertools
import json
import os
import re
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path
from urllib.request import urlopen

from base_trial import TIMEOUT, BaseTrial, Violation
from load import REQUESTS_PER_SECOND, Client, Load, Response
from node import ApiServer, Pod, Process
from programs import NGINX, Program, Request

HERE = Path(__file__).resolve().parent
CHART = str(HERE / "chart")
KUBESUP = "/kubesup/kubesup"

# The seconds to wait for something that must not happen, such as the success of a stalled update.
STALL_TIMEOUT = 15
# These settings only shorten the scenarios. The timeouts must allow for a busy machine.
STABILITY_WINDOW = 5
ROLLOUT_TIMEOUT = 45
SHORT_SETTINGS = {
    "stability-window": f"{STABILITY_WINDOW}s",
    "reconfigure-timeout": "15s",
    "rollout-timeout": f"{ROLLOUT_TIMEOUT}s",
}


class Way(enum.Enum):
    CHECKSUM = "checksum"
    """The chart with a checksum annotation."""
    SIDECAR = "sidecar"
    """The chart with a reload sidecar instead of the checksum, or a plain workload with one. It needs nginx."""
    KUSTOMIZE = "kustomize"
    """In a project scenario, the same Deployment without kubesup, and with a hash in the name of its ConfigMap."""
    KUBESUP = "kubesup"
    """The chart with kubesup as its entrypoint, the canary, a check and a confirmed reload, or a new project."""


ALL_WAYS = (Way.CHECKSUM, Way.SIDECAR, Way.KUBESUP)
PROJECT_WAYS = (Way.KUSTOMIZE, Way.KUBESUP)
FILE_WAYS = (Way.KUSTOMIZE, Way.SIDECAR, Way.KUBESUP)
RELOAD_WAYS = (Way.SIDECAR, Way.KUBESUP)
KUBESUP_ONLY = (Way.KUBESUP,)
DEFAULT_WAYS = (Way.CHECKSUM, Way.KUBESUP)


class Gate(enum.Enum):
    """The result of `kubesup rollout status --wait`."""

    SUCCESS = 0
    FAILED = 1
    CANNOT_QUERY = 2
    UNCONFIRMED = 3
    WAITING = None


@dataclass(frozen=True)
class Scenario:
    name: str
    steps: Callable
    ways: tuple[Way, ...]
    short_ways: tuple[Way, ...]
    """The ways that CI runs."""

    @property
    def is_bind(self) -> bool:
        """Whether the steps take a `BindTrial` instead of a `Trial`."""
        return self.name.startswith("bind-")

    @property
    def is_project(self) -> bool:
        """Whether the steps take a `ProjectTrial`."""
        return self.name.startswith("project-")


SCENARIOS: dict[str, Scenario] = {}


def scenario(
    ways: tuple[Way, ...] = DEFAULT_WAYS, short: bool | tuple[Way, ...] = False
) -> Callable[[Callable], Callable]:
    """Registers a function as a scenario. `short` adds it, or some of its ways, to the subset that CI runs."""

    def register(steps: Callable) -> Callable:
        name = steps.__name__.replace("_", "-")
        SCENARIOS[name] = Scenario(name, steps, ways, short_ways=ways if short is True else short or ())
        return steps

    return register


@dataclass(frozen=True)
class Allowance:
    """How much worse than its control a trial may be."""

    seconds: float
    reason: str


@dataclass
class Result:
    requests: int = 0
    failed_requests: int = 0
    failed_during_outage: int = 0
    """The failures that the scenario itself caused, which are not compared."""
    served: list[Response] = field(default_factory=list)
    """The response of each Pod at the end."""
    new_pods_work: list[bool] = field(default_factory=list)
    container_restarts: int = 0
    """Counts only the Pods that were once Ready."""
    program_restarts: int = 0
    """The restarts inside a container that was once Ready."""
    allowed_program_restarts: int = 0
    release_seconds: list[float] = field(default_factory=list)
    helm_succeeded: list[bool] = field(default_factory=list)
    gates: list[Gate] = field(default_factory=list)
    gate_seconds: float = 0
    error_allowance: Allowance | None = None
    time_allowance: Allowance | None = None
    measurements: dict[str, str] = field(default_factory=dict)
    """The trial's cells in the table of docs/measurements.md, by row."""
    violations: list[str] = field(default_factory=list)
    """The descriptions of the expected failures that occurred."""

    def stop_and_count(self, load: Load) -> None:
        if not load.is_running():
            self.violations.append("the load generator stopped early")
        load.stop()
        self.requests = len(load.responses)
        self.failed_requests = sum(not response.edit for response in load.responses)
        self.failed_during_outage = sum(not response.edit for response in load.outage_responses)

    def allowed_failures(self) -> float:
        return self.error_allowance.seconds * REQUESTS_PER_SECOND if self.error_allowance else 0


class Trial(BaseTrial):
    pod_security = "restricted"

    def __init__(self, api: ApiServer, name: str, way: Way, directory: Path) -> None:
        super().__init__(api, f"{name}-{way.value}", directory)
        self.way = way
        self.result = Result()
        self._helm_errors = ""
        """The error output of the latest Helm command."""
        self.original_pods: list[Pod] = []
        """The Pods of the first release."""
        self._file_numbers = itertools.count(1)
        self._program = NGINX
        self._values: dict = {}
        self._value_flags: list[str] = []
        self._edit = "first"
        self._checks: list[Request] = []
        self._once_ready: set[str] = set()
        self._main_processes: dict[str, set[Process]] = defaultdict(set)
        self._load: Load | None = None

    # The lifecycle of a trial

    def run(self, steps: Callable[[Trial], None], keep: bool) -> Result:
        """Runs the steps, and saves the state of the namespace. Unless `keep` is set, deletes the workload."""
        self._create_namespace(self.pod_security)
        with contextlib.closing(self._watch):
            try:
                steps(self)
            except Violation as violation:
                self.log(f"FAILED: {violation}")
                self.result.violations.append(str(violation))
            finally:
                self._finish()
            # The comparison with the control comes later, so any failed request can turn out to be a violation.
            result = self.result
            if result.violations or result.failed_requests or result.program_restarts or result.time_allowance:
                self._save_state(f"--container={self._program.container}")
        if not keep:
            # Deleting the namespace would cost the API server much more CPU time.
            self._api.request("DELETE", f"/api/v1/namespaces/{self.namespace}/services/app")
            self._api.request("DELETE", f"/apis/apps/v1/namespaces/{self.namespace}/{self.workload.replace('/', 's/')}")
        return self.result

    def _record(self, pod: Pod) -> None:
        super()._record(pod)
        if pod.is_ready:
            self._once_ready.add(pod.uid)
        self._record_main_process(pod)

    def _record_main_process(self, pod: Pod) -> None:
        if pod.is_deleted or not (pod.is_ready or pod.container_id in self._main_processes):
            return
        known = self._main_processes[pod.container_id]
        process = pod.main_process(self._program.executable)
        if process and process not in known:
            known.add(process)
            self.log(f"{pod.name} has the main process {process.pid}")

    def _finish(self) -> None:
        result = self.result
        if self._load:
            result.stop_and_count(self._load)
            result.served = [self.request(pod) for pod in self.pods()]
        for pod in self.pods():
            self._record_main_process(pod)
        result.container_restarts = sum(self._seen[uid].restarts for uid in self._once_ready.copy())
        result.program_restarts = sum(max(len(main) - 1, 0) for main in self._main_processes.copy().values())

    # Conditions

    def allow_errors(self, seconds: float, because: str) -> None:
        """Allows more failed requests than the way `checksum`, in seconds of a complete outage."""
        self.result.error_allowance = Allowance(seconds, because)

    def allow_program_restarts(self, count: int) -> None:
        """Allows restarts inside the containers, in total."""
        self.result.allowed_program_restarts = count

    def compare_release_time(self, extra_seconds: float, because: str) -> None:
        """Requires that the releases take no longer than without kubesup, apart from an allowance."""
        self.result.time_allowance = Allowance(extra_seconds, because)

    def begin_outage(self, because: str) -> None:
        """Stops comparing failed requests for the rest of the trial, because the next step causes them in every way."""
        self.log(f"an outage begins, because {because}")
        self._load.is_outage = True

    # Commands

    def helm(self, *arguments: str) -> bool:
        """Returns whether the command succeeds."""
        command = [os.environ["HELM"], *arguments, f"--namespace={self.namespace}"]
        status, _, self._helm_errors = self._execute(command, 2 * TIMEOUT)
        self.expect(status is not None, "Helm exits")
        self.log(f"Helm exited with status {status}\n{self._helm_errors}")
        return status == 0

    def status(self, pod: Pod) -> str:
        """Returns the output of `kubesup status`."""
        command = [os.environ["KUBECTL"], "exec", f"--namespace={self.namespace}", pod.name]
        return self._execute([*command, "--", KUBESUP, "status", "--show-output"], timeout=TIMEOUT)[1]

    def events(self) -> str:
        """Returns the messages of the namespace's Events."""
        events = self._api.request("GET", f"/api/v1/namespaces/{self.namespace}/events")["items"]
        return "\n".join(event.get("message", "") for event in events)

    def retry_rollout(self) -> None:
        self.log(self._output_of("NODE_KUBESUP", "rollout", "retry", self.workload))

    # Releases

    @property
    def workload(self) -> str:
        return f"{self._values.get('kind', 'Deployment').lower()}/app"

    def _values_flag(self, values: dict) -> str:
        file = self._directory / f"values-{next(self._file_numbers)}.json"
        file.write_text(json.dumps(values, indent=2))
        return f"--values={file}"

    def configure(
        self, program: Program = NGINX, settings: dict[str, str | None] | None = None, **values: object
    ) -> None:
        """Chooses the values. `settings` overrides the program's settings for kubesup, and None omits a setting."""
        self._program, self._values, self.client = program, values, Client(program.request)
        self._value_flags = [f"--values={HERE}/programs/{program.values}.yaml"]
        if self.way is Way.SIDECAR:
            self._value_flags.append("--set=checksum=false,reloadSidecar=true")
        if self.way is Way.KUBESUP:
            self._value_flags.append(f"--values={HERE}/kubesup.yaml")
            values = values | self._kubesup_values(settings or {})
        self._value_flags.append(self._values_flag(values))

    def _kubesup_values(self, overrides: dict[str, str | None]) -> dict:
        files = ["secret/app" if self._values.get("filesInSecret") else "app"]
        if "secret" in self._values:
            files.append("secret/app-secret")
        if "bundle" in self._values or "externalBundle" in self._values:
            files.append("app-bundle")
        settings = {"files": ",".join(files), **SHORT_SETTINGS, **self._program.settings, **overrides}
        container = self._values.get("container", {})
        command = container.get("command", [self._program.executable])
        installer = {
            "name": "kubesup",
            "image": f"kubesup:{os.environ['NODE_KUBESUP_TAG']}",
            "args": ["install", "/kubesup"],
            "volumeMounts": [{"name": "kubesup", "mountPath": "/kubesup"}],
        }
        return {
            "initContainers": [installer],
            "container": container | {"command": [KUBESUP, "run", "--", *command]},
            "podAnnotations": {f"kubesup.dev/{name}": value for name, value in settings.items() if value is not None},
        }

    def _render(self) -> tuple[str, str]:
        """Returns the manifests of the first release, and the output of `kubesup rbac` for them."""
        manifests = self._output_of("HELM", "template", "app", CHART, *self._value_flags)
        return manifests, self._output_of("NODE_KUBESUP", "rbac", "--filename=-", stdin=manifests)

    def apply_rbac(self) -> None:
        if self.way is Way.KUBESUP:
            _, rbac = self._render()
            self.kubectl("apply", "--validate=false", "--filename=-", stdin=rbac)

    def expect_valid_manifests(self) -> None:
        command = [os.environ["NODE_KUBESUP"], "check", "--strict", "--filename=-", f"--namespace={self.namespace}"]
        status, output, errors = self._execute(command, TIMEOUT, stdin="---\n".join(self._render()))
        self.expect(status == 0, f"kubesup check prints no warning: {output}{errors}")

    def _upgrade(self, *flags: str) -> bool:
        return self.helm("upgrade", "-i", "app", CHART, "--disable-openapi-validation", *self._value_flags, *flags)

    def create_release(self) -> None:
        """Installs the chart with the edit "first", and does not wait."""
        self.expect(self._upgrade(), f"Helm installs the chart: {self._helm_errors}")

    def service_address(self) -> str:
        return self._api.request("GET", f"/api/v1/namespaces/{self.namespace}/services/app")["spec"]["clusterIP"]

    def start_load(self) -> None:
        """Waits until every Pod serves the first release, and then starts to measure."""
        self._wait_for_pods(self._edit)
        self.original_pods = self.pods()
        for pod in self.original_pods:
            self.expect(self._main_processes[pod.container_id], f"{pod.name} has a main process")
            runs_kubesup = bool(pod.processes("kubesup"))
            self.expect(runs_kubesup == (self.way is Way.KUBESUP), "kubesup runs only in its own way")
        address = self.service_address()
        self.wait_until("the Service responds", lambda: self.client.request(address, timeout=2).edit)
        self._load = Load(self.client, address, self.pods, self.log)

    def install(self, program: Program = NGINX, **options: object) -> None:
        """Installs the chart and the output of `kubesup rbac`, and starts to measure. `configure` has the options."""
        self.configure(program, **options)
        self.apply_rbac()
        self.create_release()
        self.start_load()
        self.expect_gate(Gate.SUCCESS)
        self.result.gates, self.result.gate_seconds = [], 0

    def release(self, edit: str, *flags: str, sync: bool = True, **values: object) -> bool:
        """Runs `helm upgrade`, and returns whether it succeeds. The values apply only to this release."""
        self._edit = edit
        started = time.monotonic()
        succeeded = self._upgrade(self._values_flag({"edit": edit, **values}), *flags)
        self.result.release_seconds.append(time.monotonic() - started)
        self.result.helm_succeeded.append(succeeded)
        if sync:
            self.sync_volumes()
        return succeeded

    def release_and_wait(self, edit: str, **values: object) -> None:
        """Expects that `helm upgrade --wait` succeeds."""
        succeeded = self.release(edit, "--wait", f"--timeout={TIMEOUT}s", **values)
        self.expect(succeeded, f"helm upgrade --wait succeeds: {self._helm_errors}")

    def roll_back(self, revision: int, edit: str) -> None:
        """Runs `helm rollback` to the revision that has an edit."""
        self._edit = edit
        succeeded = self.helm("rollback", "app", str(revision), "--wait", f"--timeout={TIMEOUT}s")
        self.result.helm_succeeded.append(succeeded)
        self.expect(succeeded, f"helm rollback succeeds: {self._helm_errors}")

    def sync_volumes(self) -> None:
        """Makes the kubelet update the volumes now. Without a change to the Pod, it takes up to 90 s."""
        for pod in self.pods():
            patch = {"metadata": {"annotations": {"sync": str(time.time())}}}
            self._api.request("PATCH", f"/api/v1/namespaces/{self.namespace}/pods/{pod.name}", patch)

    # The gate

    def run_gate(self, seconds: float = STALL_TIMEOUT) -> tuple[Gate | None, str]:
        """Runs the gate, if the way has kubesup. If it succeeds, every Pod must work and have the latest edit."""
        if self.way is not Way.KUBESUP:
            return None, ""
        command = [os.environ["NODE_KUBESUP"], "rollout", "status", self.workload, "--wait", "-n", self.namespace]
        started = time.monotonic()
        status, output, errors = self._execute([*command, "--show-output"], timeout=seconds)
        self.result.gate_seconds += time.monotonic() - started
        self.log(f"the gate exited with status {status}\n{output}{errors}")
        self.expect(status in [gate.value for gate in Gate], f"the gate has a known status, not {status}: {errors}")
        gate = Gate(status)
        self.result.gates.append(gate)
        if gate is Gate.SUCCESS:
            for pod in self.pods():
                for request in [self._program.request, *self._checks]:
                    response = self.client.request(pod.address, request=request)
                    if response.edit != self._edit:
                        raise Violation(f"the gate succeeded for {self._edit}, but {pod.name} responds with {response}")
        return gate, output + errors

    def check_at_gate(self, request: Request) -> None:
        """Adds a request that each Pod must serve whenever the gate succeeds."""
        self._checks.append(request)

    def expect_gate(self, *expected: Gate, mentions: str = "", seconds: float = TIMEOUT) -> None:
        """Expects one of the results, and output that matches a pattern."""
        gate, output = self.run_gate(seconds)
        if gate is not None:
            names = " or ".join(result.name for result in expected)
            self.expect(gate in expected, f"the gate's result is {names}, not {gate.name}")
            self.expect(re.search(mentions, output), f'the gate mentions "{mentions}"')

    def expect_no_gate_success(self) -> None:
        self.expect(self.run_gate()[0] is not Gate.SUCCESS, "the gate does not succeed")

    # Pods

    def pods(self) -> list[Pod]:
        """Returns the Pods that are not being deleted."""
        return [pod for pod in self._watch.pods() if not pod.is_deleted]

    def old_pods(self) -> list[Pod]:
        """Returns the Pods that have the template of the first release."""
        return [pod for pod in self.pods() if pod.template == self.original_pods[0].template]

    def was_ready(self, pod: Pod) -> bool:
        return pod.uid in self._once_ready

    def program_has_exited(self, pod: Pod) -> bool:
        """Returns whether kubesup reports an exit in the current container, which the kubelet does not count."""
        if self.way is not Way.KUBESUP or not pod.address:
            return False
        try:
            with urlopen(f"http://{pod.address}:9631/services", timeout=20) as response:
                return any(service["last_process_state"] for service in json.load(response))
        except OSError, HTTPException:
            # kubesup is not running.
            return False

    def is_broken(self, pod: Pod) -> bool:
        """Returns whether the program has exited, or responds with an error."""
        if pod.restarts or self.program_has_exited(pod):
            return True
        # A busy kubelet reports a failed probe minutes late, and /readyz also fails during a normal start.
        requests = [self._program.request, *self._checks]
        return any(self.client.request(pod.address, request=request).is_rejection for request in requests)

    def request(self, pod: Pod) -> Response:
        return self.client.request(pod.address)

    def edits_served_by(self, pod: Pod) -> set[str]:
        return self._load.edits[pod.uid].copy()

    def pods_that_served(self, *edits: str) -> list[Pod]:
        return [pod for pod in self._seen.copy().values() if self.edits_served_by(pod).intersection(edits)]

    def disrupted_pods(self) -> list[Pod]:
        """Returns the Pods that failed a request after they had served one."""
        return [self._seen[uid] for uid in self._load.disrupted.copy()]

    def pods_that_logged(self, text: str) -> list[Pod]:
        return [pod for pod in self.pods() if text in self.kubectl("logs", pod.name)]

    def file(self, pod: Pod, path: str) -> Path:
        """Returns the location on the node of a file in the Pod's main container."""
        return self.wait_until(f"{pod.name} runs", lambda: self.current(pod).processes())[0].path(path)

    def all_serve(self, edit: str) -> bool:
        """Returns whether the desired Pods exist, are Ready, and respond with an edit."""
        pods, replicas = self.pods(), self._values.get("replicas", 3)
        return len(pods) >= replicas and all(pod.is_ready and self.request(pod).edit == edit for pod in pods)

    def _wait_for_pods(self, edit: str) -> None:
        self.wait_until(f"every Pod is Ready and serves {edit}", lambda: self.all_serve(edit))

    def expect_service(self, edit: str) -> None:
        """Waits for 20 consecutive responses with an edit, which very probably include every endpoint."""
        responses = self._load.outage_responses if self._load.is_outage else self._load.responses
        start = len(responses)

        def serves_edit() -> bool:
            return len(responses) >= start + 20 and all(response.edit == edit for response in responses[-20:])

        self.wait_until(f"the Service serves {edit}", serves_edit)

    def expect_serving(self, edit: str) -> None:
        """Waits until every Pod and the Service respond with an edit."""
        self._wait_for_pods(edit)
        self.expect_service(edit)

    def expect_same_containers(self) -> None:
        original = {pod.container_id for pod in self.original_pods}
        self.expect({pod.container_id for pod in self.pods()} == original, "no Pod or container is replaced")

    def delete_pod(self, pod: Pod) -> Pod:
        """Returns the replacement."""
        known = set(self._seen.copy())
        self.log(f"deleting {pod.name}")
        self._api.request("DELETE", f"/api/v1/namespaces/{self.namespace}/pods/{pod.name}")

        def replacements() -> list[Pod]:
            return [new for new in self.pods() if new.uid not in known and new.template == pod.template]

        return self.wait_until(f"{pod.name} has a replacement", replacements)[0]

    def expect_start(self, pod: Pod, edit: str | None, restarts: int = 0) -> None:
        """Expects that the Pod's new container serves an edit from its start, or fails if the edit is None."""

        def first_response() -> Response | None:
            current = self.current(pod)
            if current.restarts > restarts:
                return Response(error="the container exited")
            response = self.request(current)
            if self.program_has_exited(current):
                return Response(error="the program exited")
            return response if response.is_rejection or (response.edit and current.is_ready) else None

        response = self.wait_until(f"{pod.name} works or fails", first_response)
        self.result.new_pods_work.append(bool(response.edit))
        if response.edit != edit:
            raise Violation(f"the new container in {pod.name} responds with {response} instead of {edit or 'an error'}")
