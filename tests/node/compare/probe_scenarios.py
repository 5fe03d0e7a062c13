"""Compares kubesup's default timing with plain Kubernetes, for two web servers with a default readiness probe."""

import time

from failover_scenarios import by_name, frozen, passes_readyz
from failover_trial import HERE, ClusterTrial
from load import Client, Load
from programs import http_get

# Listens after 30 seconds, and responds with the edit that it started with.
PROGRAM = "mkdir -p /www; echo edit-$edit >/www/index.html; sleep 30; exec httpd -f -p 8080 -h /www"


class WebTrial(ClusterTrial):
    def install(self) -> None:
        objects = self.read_manifests(HERE / "web.yaml")
        spec = objects[-1]["spec"]["template"]["spec"]
        self._add_command(spec, spec["containers"][0])
        self.create(objects)
        self.client = Client(http_get("/"))
        self.address = self.service_address("web")
        self.wait_for_edit("first")
        self.wait_until("the Service responds", lambda: self.client.request(self.address, timeout=2).edit)
        self.row |= {"Failed requests": "", "/readyz fails after": "", "Pod is unready after": ""}

    def wait_for_edit(self, edit: str) -> None:
        self.wait_until(
            f"both Pods are ready and serve the {edit} edit",
            lambda: [pod.is_ready and self.client.request(pod.address, 2).edit for pod in self.pods()] == [edit] * 2,
            seconds=300,
        )


class OwnImageTrial(WebTrial):
    system = "kubesup"

    def _add_command(self, spec: dict, container: dict) -> None:
        (self.files / "default.toml").write_text('edit = ""\n')
        (self.files / "hooks").mkdir()
        (self.files / "hooks/run").write_text("#!/bin/sh\nedit={{cfg.edit}}\n" + PROGRAM)
        spec["volumes"].append({"name": "package", "hostPath": {"path": str(self.files)}})
        container["volumeMounts"].append({"name": "package", "mountPath": "/web"})
        container["args"] = ["run", "--package", "/web"]
        container["readinessProbe"]["httpGet"] = {"path": "/readyz", "port": 9631}


class PlainTrial(WebTrial):
    system = "plain"

    def _add_command(self, spec: dict, container: dict) -> None:
        container |= {"command": ["sh", "-c", PROGRAM], "envFrom": [{"configMapRef": {"name": "web"}}]}
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": 5}}}


def slow_restart(trial: WebTrial) -> None:
    """An edit restarts both programs, without a canary."""
    load = Load(trial.client, trial.address, lambda: [], trial.log)
    try:
        trial.kubectl("patch", "configmap/web", '--patch={"data": {"edit": "second"}}')
        if isinstance(trial, PlainTrial):
            trial.kubectl("rollout", "restart", "deployment/web")
        trial.wait_for_edit("second")
    finally:
        load.stop()
    failures = sum(not response.edit for response in load.responses)
    trial.row["Failed requests"] = f"{failures} of {len(load.responses)}"
    trial.check(load.responses and not failures, "no request fails")


def frozen_program(trial: WebTrial) -> None:
    pod = trial.pods()[0]
    with frozen(pod.processes("httpd")[0].pid):
        started = time.monotonic()
        if isinstance(trial, OwnImageTrial):
            trial.wait_until("/readyz fails", lambda: not passes_readyz(pod), seconds=300)
            seconds = time.monotonic() - started
            trial.row["/readyz fails after"] = f"{seconds:.0f} s"
            trial.check(seconds <= 45, "/readyz fails within 45 s")
        trial.wait_until("the Pod is unready", lambda: not trial.current(pod).is_ready)
        trial.row["Pod is unready after"] = f"{time.monotonic() - started:.0f} s"
    trial.wait_for_edit("first")


PROBE_SCENARIOS = by_name(slow_restart, frozen_program)
