"""Runs one bind scenario in its own namespace: a backend, with examples/nginx and examples/haproxy in front of it."""

import contextlib
import enum
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from base_trial import TIMEOUT, BaseTrial, Violation
from load import PORT, Client, Load
from node import ApiServer, Pod, Process
from programs import http_get
from trial import HERE, Allowance, Gate, Result

EXAMPLES = HERE.parents[2] / "examples"
SERVICE_PORT = 80
MAX_ALLOWANCE = 10
# The seconds after which a route must use the current backends. It is shorter than kubesup's timeouts of 60 s.
FOLLOW_TIMEOUT = 30


class Route(enum.Enum):
    SERVICE = "service"
    """The address of the backend's Service, which is the control."""
    NGINX = "nginx"
    HAPROXY = "haproxy"

    @property
    def workload(self) -> str:
        """The name of the Deployment and the Service that receive the requests."""
        return "web" if self is Route.SERVICE else self.value


PROXIES = (Route.NGINX, Route.HAPROXY)


@dataclass(frozen=True)
class Certificate:
    """The files of a self-signed certificate for the host `haproxy`."""

    certificate: Path
    key: Path

    @staticmethod
    def create(organization: str) -> Certificate:
        """A client can trust several certificates only if their organizations differ."""
        files = Path(tempfile.mkdtemp(dir=os.environ["NODE_WORK"]))
        command = (
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out crt "
            f"-subj /O={organization}/CN=haproxy -addext subjectAltName=DNS:haproxy"
        )
        subprocess.run(command.split(), cwd=files, check=True, capture_output=True)
        return Certificate(files / "crt", files / "key")


class BindTrial(BaseTrial):
    def __init__(self, api: ApiServer, name: str, directory: Path) -> None:
        super().__init__(api, name, directory)
        self.results = {route: Result() for route in Route}
        self.certificate = Certificate.create("first")
        self._loads: dict[Route, Load] = {}
        self._main_processes: dict[str, Process | None] = {}
        """The main process of each proxy when the load started, by the UID of its Pod."""

    def run(self, steps: Callable[[BindTrial], None], keep: bool) -> None:
        """Runs the steps, and saves the state of the namespace. Unless `keep` is set, deletes the workloads."""
        # The proxies mount host paths.
        self._create_namespace(pod_security="privileged")
        with contextlib.closing(self._watch):
            try:
                steps(self)
            except Violation as violation:
                self._fail(violation, *PROXIES)
            finally:
                self._finish()
            if any(each.violations or each.failed_requests or each.program_restarts for each in self.results.values()):
                self._save_state("--all-containers")
        if not keep:
            self.kubectl("delete", "services,deployments,pods", "--all", "--now", "--wait=false")

    def _fail(self, violation: Violation, *routes: Route) -> None:
        self.log(f"FAILED: {violation}")
        for route in routes:
            self.results[route].violations.append(str(violation))

    def _finish(self) -> None:
        for route, load in self._loads.items():
            self.results[route].stop_and_count(load)
        for proxy in PROXIES:
            result = self.results[proxy]
            for pod in self.pods(proxy):
                result.container_restarts += pod.restarts
                if pod.uid in self._main_processes:
                    result.program_restarts += self._main_processes[pod.uid] != pod.main_process(proxy.value)

    def allow_errors(self, proxy: Route, seconds: float, because: str) -> None:
        """Allows more failed requests than the Service's address has, in seconds of a complete outage."""
        self.expect(seconds <= MAX_ALLOWANCE, f"an allowance lasts at most {MAX_ALLOWANCE} s")
        self.results[proxy].error_allowance = Allowance(seconds, because)

    # Installation

    def _read_manifests(self, manifests: Path) -> list[dict]:
        """Returns the objects in a file or a directory."""
        flags = ["--dry-run=client", "--validate=false", r'--output=jsonpath={@}{"\n"}']
        return [json.loads(line) for line in self.kubectl("create", *flags, f"--filename={manifests}").splitlines()]

    def _create(self, manifests: Path, replicas: int, change_template: Callable[[dict], None]) -> None:
        """Creates the objects in a file or a directory, after it has changed their Deployment."""
        objects = self._read_manifests(manifests)
        # The Deployment is last, so that its Pods find the other objects.
        objects.sort(key=lambda each: each["kind"] == "Deployment")
        objects[-1]["spec"]["replicas"] = replicas
        change_template(objects[-1]["spec"]["template"])
        self.kubectl("create", "--validate=false", "--filename=-", stdin="\n".join(map(json.dumps, objects)))

    def install_backend(self, replicas: int = 1, pre_stop: int = 5) -> None:
        """Starts a backend whose Pods serve for `pre_stop` seconds after their deletion.

        The proxies retry a request on another Pod, so a single replica shows a stale list of endpoints best.
        """

        def add_hook(template: dict) -> None:
            template["spec"]["containers"][0]["lifecycle"] = {"preStop": {"sleep": {"seconds": pre_stop}}}

        self._create(HERE / "backend.yaml", replicas, add_hook)
        self.wait_for_pods(Route.SERVICE)

    def create_proxies(
        self,
        replicas: int = 1,
        change_pod: Callable[[dict], None] = lambda template: None,
        change_config: Callable[[str], str] = lambda text: text,
    ) -> None:
        """Deploys both examples, and does not wait. The functions change the Pod template and the files in config/."""
        files = Path(tempfile.mkdtemp(dir=os.environ["NODE_WORK"]))
        self.store_certificate(self.certificate)

        def adapt(template: dict) -> None:
            container = template["spec"]["containers"][0]
            name = container["name"]
            container |= {"image": f"{name}:node", "command": ["/bin/kubesup"]}
            # Host paths replace the files that the example's Dockerfile copies.
            mounts = [("binary", os.environ["NODE_KUBESUP"], "/bin/kubesup"), ("package", files / name, f"/{name}")]
            for volume, source, target in mounts:
                template["spec"]["volumes"].append({"name": volume, "hostPath": {"path": str(source)}})
                container["volumeMounts"].append({"name": volume, "mountPath": target, "readOnly": True})
            change_pod(template)

        for proxy in PROXIES:
            package = shutil.copytree(EXAMPLES / proxy.value, files / proxy.value)
            subprocess.run(["chmod", "-R", "a+rX", package], check=True)
            for file in package.glob("config/*"):
                file.write_text(change_config(file.read_text()))
            self._create(package, replicas, adapt)

    def install_proxies(self, **options: object) -> None:
        """Deploys both examples, and starts to measure when they serve. `create_proxies` has the options."""
        self.create_proxies(**options)
        self.wait_for_pods(*PROXIES)
        self.start_load()

    def store_certificate(self, certificate: Certificate) -> None:
        """Creates or updates HAProxy's Secret."""
        flags = [f"--cert={certificate.certificate}", f"--key={certificate.key}", "--dry-run=client", "--output=json"]
        secret = self.kubectl("create", "secret", "tls", "haproxy-tls", *flags)
        self.kubectl("apply", "--server-side", "--validate=false", "--filename=-", stdin=secret)

    # Requests

    def service_address(self, route: Route) -> str:
        service = self._api.request("GET", f"/api/v1/namespaces/{self.namespace}/services/{route.workload}")
        return service["spec"]["clusterIP"]

    def start_load(self, wait_for: tuple[Route, ...] = tuple(Route), to_pods: bool = False) -> None:
        """Starts to measure every route when those in `wait_for` respond. `to_pods` bypasses the proxies' Services."""
        targets = {}
        for route in Route:
            if to_pods and route in PROXIES:
                address, port = self.pods(route)[0].address, PORT
            else:
                address, port = self.service_address(route), SERVICE_PORT
            client = Client(http_get("/"), port)
            if route in wait_for:
                self.wait_until(f"{route.value} responds", lambda: client.request(address, timeout=2).edit)
            targets[route] = (client, address)
        for proxy in PROXIES:
            self._main_processes |= {pod.uid: pod.main_process(proxy.value) for pod in self.pods(proxy)}
        for route, target in targets.items():
            self._loads[route] = Load(*target, lambda: [], lambda text, name=route.value: self.log(f"{name}: {text}"))

    def expect_ready_backends(self) -> None:
        """Waits on each route for 30 consecutive responses that come from all Ready backends, and from no others."""
        starts = {route: len(load.responses) for route, load in self._loads.items()}

        def uses_backends(route: Route) -> bool:
            backends = {pod.name.rpartition("-")[2] for pod in self.pods(Route.SERVICE) if pod.is_ready}
            responses = self._loads[route].responses[starts[route] :]
            return len(responses) >= 30 and {response.edit for response in responses[-30:]} == backends

        for route in Route:
            try:
                self.wait_until(f"{route.value} uses the Ready backends", lambda: uses_backends(route), FOLLOW_TIMEOUT)
            except Violation as violation:
                self._fail(violation, route)

    def expect_gates(self, expected: Gate, mentions: str = "", proxies: tuple[Route, ...] = PROXIES) -> None:
        """Expects a result for each proxy, and output that contains a text."""
        for proxy in proxies:
            command = [os.environ["NODE_KUBESUP"], "rollout", "status", f"deployment/{proxy.workload}", "--wait"]
            status, output, errors = self._execute([*command, "--show-output", "-n", self.namespace], TIMEOUT)
            self.log(f"the gate exited with status {status}\n{output}{errors}")
            self.results[proxy].gates.append(Gate(status))
            if Gate(status) is not expected:
                self._fail(Violation(f"the gate's result is {Gate(status).name}, not {expected.name}"), proxy)
            elif mentions not in output + errors:
                self._fail(Violation(f'the gate does not mention "{mentions}"'), proxy)

    # Pods

    def pods(self, route: Route) -> list[Pod]:
        """Returns the Pods of the backend or of a proxy that are not being deleted."""
        return [pod for pod in self._all_pods(route) if not pod.is_deleted]

    def _all_pods(self, route: Route) -> list[Pod]:
        return [pod for pod in self._watch.pods() if pod.name.startswith(f"{route.workload}-")]

    def wait_for_pods(self, *routes: Route) -> None:
        """Waits until each Deployment has rolled out, its Pods are Ready, and its deleted Pods no longer exist."""
        for route in routes:
            self.kubectl("rollout", "status", f"deployment/{route.workload}")
            self.wait_until(
                f"{route.workload} has only Ready Pods",
                lambda: (pods := self._all_pods(route)) and all(pod.is_ready and not pod.is_deleted for pod in pods),
            )

    def evict(self, pod: Pod) -> None:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
        self._api.request("POST", f"/api/v1/namespaces/{self.namespace}/pods/{pod.name}/eviction", eviction)
        self.wait_until(f"{pod.name} is evicted", lambda: self.current(pod).is_deleted)
