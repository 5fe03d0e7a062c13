"""Runs a bind scenario that edits the rules of both proxies, and records which Pod serves which edit."""

import json
import re
import socket
import ssl
from http.client import HTTPResponse
from pathlib import Path

from bind_trial import PROXIES, SERVICE_PORT, BindTrial, Certificate, Route
from load import Client, Load, Response
from node import ApiServer
from programs import InvalidResponse, Request
from trial import HERE, STABILITY_WINDOW

POLICY = HERE.parents[2] / "manifests/components/rollout/policy.yaml"
HTTPS_SERVICE_PORT = 443
# The rate of each of a proxy's two clients.
REQUESTS_PER_SECOND = 25
# Adds the names of the Pod and of the edit to each response.
HEADER_RULES = {
    Route.NGINX: 'add_header X-Edit "$hostname {}" always;',
    Route.HAPROXY: 'http-after-response set-header X-Edit "%[hostname] {}"',
}


def get_header(connection: socket.socket) -> str:
    """Returns "POD EDIT". For an error response, the exception's message is "STATUS POD EDIT"."""
    connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
    with HTTPResponse(connection) as response:
        response.begin()
        response.read()
        # The example's own ConfigMap has no rule for the header.
        header = response.getheader("X-Edit", "unknown first")
        if response.status != 200:
            raise InvalidResponse(f"{response.status} {header}")
        return header


def get_header_with_tls(*trusted: Certificate) -> Request:
    """Returns a client of HAProxy that accepts only some certificates."""
    context = ssl.create_default_context(cadata="".join(each.certificate.read_text() for each in trusted))

    def request(connection: socket.socket) -> str:
        with context.wrap_socket(connection, server_hostname="haproxy") as encrypted:
            return get_header(encrypted)

    return request


class BindEditTrial(BindTrial):
    """Adds two clients for each proxy to those of `BindTrial`. One of HAProxy's clients uses HTTPS."""

    def __init__(self, api: ApiServer, name: str, directory: Path) -> None:
        super().__init__(api, name, directory)
        self.renewed_certificate = Certificate.create("renewed")
        self._edit_loads: dict[Route, list[Load]] = {proxy: [] for proxy in PROXIES}
        self._counted: dict[Load, int] = {}
        """The number of responses of each client that `reset_responses` has excluded."""

    def _finish(self) -> None:
        for proxy, loads in self._edit_loads.items():
            for load in loads:
                if not load.is_running():
                    self.results[proxy].violations.append("a client stopped early")
                load.stop()
        super()._finish()

    def install(self) -> None:
        """Deploys a backend and three Pods of each proxy, and starts the clients."""

        def add_settings(template: dict) -> None:
            annotations = template["metadata"]["annotations"]
            annotations["kubesup.dev/stability-window"] = f"{STABILITY_WINDOW}s"
            # examples/haproxy already has this check. The hook of examples/nginx sends no request.
            annotations["kubesup.dev/health-check"] = "http://:8080/"

        def add_rules_to_nginx(config: str) -> str:
            return config.replace("listen {{cfg.port}};", "listen {{cfg.port}}; {{cfg.rules}}")

        self._enforce_policy()
        self.install_backend(replicas=2, pre_stop=10)
        self.install_proxies(replicas=3, change_pod=add_settings, change_config=add_rules_to_nginx)
        http = (get_header, SERVICE_PORT)
        https = (get_header_with_tls(self.certificate, self.renewed_certificate), HTTPS_SERVICE_PORT)
        for proxy, clients in {Route.NGINX: (http, http), Route.HAPROXY: (http, https)}.items():
            address = self.service_address(proxy)
            for request, port in clients:
                load = Load(Client(request, port), address, lambda: [], self.log, rate=REQUESTS_PER_SECOND)
                self._edit_loads[proxy].append(load)

    def _enforce_policy(self) -> None:
        """Restricts the writes to the rollout state. The policy is global, so bind it only to this namespace."""
        policy, binding = self._read_manifests(POLICY)
        binding["metadata"]["name"] = self.namespace
        selector = {"matchLabels": {"kubernetes.io/metadata.name": self.namespace}}
        binding["spec"]["matchResources"] = {"namespaceSelector": selector}
        self.kubectl("apply", "--server-side", "--filename=-", stdin=json.dumps(policy) + json.dumps(binding))

    def edit(self, proxy: Route, name: str, rule: str = "") -> None:
        """Replaces the proxy's rules with one rule, and with a header that names the edit."""
        values = json.dumps({"rules": f"{HEADER_RULES[proxy].format(name)}\n{rule}\n"})
        self.kubectl(
            "patch", f"configmap/{proxy.value}-config", f"--patch={json.dumps({'data': {'config.yaml': values}})}"
        )

    # Responses

    def responses(self, proxy: Route) -> list[Response]:
        """Returns the responses since the last call of `reset_responses`."""
        return [each for load in self._edit_loads[proxy] for each in load.responses[self._counted.get(load, 0) :]]

    def reset_responses(self, proxy: Route) -> None:
        self._counted |= {load: len(load.responses) for load in self._edit_loads[proxy]}

    def errors(self, proxy: Route) -> set[str]:
        return {response.error for response in self.responses(proxy) if not response.edit}

    def pods_that_served(self, proxy: Route, edit: str) -> set[str]:
        """Returns the names of the Pods that have responded with an edit, even with an error status."""
        return pods_in(self.responses(proxy), edit)

    def expect_no_errors(self, proxy: Route) -> None:
        errors = self.errors(proxy)
        self.expect(not errors, f"no request to {proxy.value} fails: {errors}")

    def expect_serving(self, proxy: Route, edit: str) -> None:
        """Waits until new requests to the Service have reached every Pod, and each Pod has responded with the edit."""
        starts = {load: len(load.responses) for load in self._edit_loads[proxy]}

        def is_served() -> bool:
            responses = [each for load, start in starts.items() for each in load.responses[start:]]
            names = {pod.name for pod in self.pods(proxy)}
            return len(names) == 3 and pods_in(responses, edit) == names

        self.wait_until(f"every Pod of {proxy.value} serves the edit {edit}", is_served, seconds=60)

    def containers(self, proxy: Route) -> list[tuple[str, int]]:
        """Returns a value that changes if a Pod is replaced or its container restarts."""
        return [(pod.uid, pod.restarts) for pod in self.pods(proxy)]


def pods_in(responses: list[Response], edit: str) -> set[str]:
    matches = (re.search(rf"(\S+) {edit}$", response.edit or response.error) for response in responses)
    return {match[1] for match in matches if match}
