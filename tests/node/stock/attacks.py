"""Acts as a compromised worker or program, and tests what it gains. SECURITY.md has the recovery steps.

In `mosquitto-redirect`, a worker replaces the directory of a link, and in `nginx-chart-token`, it tries to read the
token. Both also run without kubesup. `haproxy-forged-value` and `haproxy-forged-file` forge the rollout state, and
then run the recovery commands.
"""

import os
import re
import shutil
import signal
import textwrap
from dataclasses import replace
from http.client import HTTPException

from deployments import HERE, PRIVATE_TOKEN, TOKEN, Deployment, FileProject, Plain, Project
from node import ApiServer, Pod
from project_trial import FIRST, forge_state

ROOT = HERE.parents[2]
FORGED = replace(FIRST, value="forged")
STATE = "kubesup.web.default.rollout"


def blocks(page: str, language: str) -> list[str]:
    """Returns the code blocks of a page."""
    found = re.findall(rf"```{language}\n(.*?) *```", (ROOT / page).read_text(), re.DOTALL)
    return [textwrap.dedent(block) for block in found]


def redirect_link(trial: Plain | FileProject) -> None:
    """Mosquitto's user replaces the directory of the configuration, and ends the broker, which root then starts."""
    trial.create()
    if isinstance(trial, Project):
        # Otherwise, the crash itself would end the container before kubesup finds the changed link.
        trial.restart_program_in_container()
    trial.apply(FIRST)
    trial.expect_success(FIRST)
    pod, worker = trial.pods()[0], trial.await_worker()
    script = """cd /mosquitto && mkdir worker && printf '%s' "$0" >worker/mosquitto.conf &&
                mv config previous && ln -s worker config"""
    status, _, errors = trial.run_as(worker, "/bin/sh", "-c", script, f"user root\n{trial.render(FORGED)}")
    trial.expect(status == 0, f"the worker can replace the directory: {errors}")
    broker = pod.main_process("mosquitto")
    os.kill(broker.pid, signal.SIGKILL)

    def has_restarted() -> bool:
        current = trial.current(pod)
        return current.is_ready and current.main_process("mosquitto") not in (None, broker) and trial.response(current)

    trial.wait_until("another broker responds", has_restarted)
    trial.expect_serving(FIRST)
    trial.expect(trial.current(pod).restarts == 1, "the broker runs in a new container")
    if isinstance(trial, Project):
        message = trial.kubectl("get", "pod", pod.name, "--output=jsonpath={..lastState.terminated.message}")
        trial.expect("cannot restore the link /mosquitto/config/" in message, f"the Pod shows the cause: {message}")


class PlainChart(Deployment):
    """Runs examples/chart with an image that starts as root."""

    def install(self, *flags: str) -> None:
        self._output_of("HELM", "install", "web", *self._chart(), *flags, "--wait")

    def _chart(self) -> list[str]:
        chart = self._directory / "chart"
        shutil.copytree(ROOT / "examples/chart", chart, dirs_exist_ok=True)
        manifest = chart / "templates/deployment.yaml"
        manifest.write_text(re.sub(r".*(runAs|capabilities).*\n", "", manifest.read_text()))
        return [str(chart), f"--set=image={self.layout.image},reloader.enabled=false"]

    def expect_harmless_token(self, status: int, output: str, errors: str) -> None:
        self.expect(status == 0, f"the worker can read the token: {errors}")
        path = f"/api/v1/namespaces/{self.namespace}/configmaps/web"
        self.expect('"code":403' in error_of(output, path), "the token has no permissions")


class GuideChart(PlainChart, Project):
    """Adds kubesup to that chart, with the values from the guide."""

    def install(self) -> None:
        values, manifests, rbac = (self._directory / name for name in ("kubesup.yaml", "all.yaml", "rbac.yaml"))
        values.write_text(blocks("docs/how-to/use-helm-and-gitops.md", "yaml")[0])
        manifests.write_text(self._output_of("HELM", "template", "web", *self._chart(), f"--values={values}"))
        rbac.write_text(self._kubesup("rbac", "-f", str(manifests), "-n", self.namespace))
        self._kubesup("check", "--strict", "-f", str(manifests), "-f", str(rbac), "-n", self.namespace)
        self.kubectl("apply", f"--filename={rbac}")
        super().install(f"--values={values}")
        self._wait(status=0)

    def expect_harmless_token(self, status: int, output: str, errors: str) -> None:
        self.expect(status != 0 and "Permission denied" in errors, f"the worker cannot read the token: {errors}")


def error_of(token: str, path: str) -> str:
    """Returns the API server's error for a read with a token, or an empty string."""
    try:
        ApiServer(token).request("GET", path)
    except HTTPException as error:
        return str(error)
    return ""


def read_token(trial: PlainChart) -> None:
    trial.install()
    trial.await_ready()
    trial.expect_harmless_token(*trial.run_as(trial.await_worker(), "/bin/cat", TOKEN))


def forge_and_recover(trial: Project) -> None:
    """A holder of the token gives all new Pods its own value or file. The user then follows the recovery steps."""
    trial.create()
    trial.apply(FIRST)
    trial.expect_success(FIRST)
    if isinstance(trial, FileProject):
        forged = {"web-files": {trial.layout.file: trial.render(FORGED)}}
    else:
        # A newline in a value adds a setting.
        forged = {"web-values": {"values.toml": 'value = "forged\\n    timeout http-request 30s"'}}
    path = f"/api/v1/namespaces/{trial.namespace}/configmaps/{STATE}"
    forge_state(path, token_of(trial, trial.pods()[0]), trial.pods()[0], forged)
    trial.wait_until("a Pod disputes the failure", lambda: "disputesFailure" in str(ApiServer().request("GET", path)))
    trial.expect_failure("was stable, but(?s:.*)SECURITY.md#recover")
    trial.expect_serving(FIRST)

    trial.kubectl("delete", "pods", "--all")
    trial.expect_serving(FORGED)
    trial.expect_failure("If you did not make this edit(?s:.*)SECURITY.md#recover")

    tokens = [token_of(trial, pod) for pod in trial.pods()]
    *steps, last = blocks("SECURITY.md", "sh")
    for step in steps:
        # The attacker keeps using each token, which keeps it in the API server's cache.
        for token in tokens:
            error_of(token, path)
        trial.run_script(step)
    trial.expect_serving(FIRST)
    trial.run_script(last)
    trial.expect(all('"code":401' in error_of(token, path) for token in tokens), "the old tokens are invalid")
    trial.replace_pod()
    trial.expect_success(FIRST)


def token_of(trial: Deployment, pod: Pod) -> str:
    """Returns the token as a compromised node reads it, whose processes are outside the program's Landlock rules."""
    worker = trial.await_worker(pod)
    status, token, errors = trial.run_as(worker, "/bin/cat", PRIVATE_TOKEN)
    trial.expect(status == 0, f"the node can read the token: {errors}")
    return token
