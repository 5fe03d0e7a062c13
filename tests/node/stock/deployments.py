"""Runs an image as a project from `kubesup init`, or as a plain Deployment with a mounted ConfigMap."""

import json
import os
import re
import socket
from collections.abc import Callable
from http.client import HTTPResponse
from pathlib import Path
from string import Template

from base_trial import TIMEOUT, BaseTrial
from layouts import Layout
from load import Client, Load
from node import ApiServer, Pod
from project_trial import FIRST, GATE_TIMEOUT, Release

HERE = Path(__file__).resolve().parent
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"
PRIVATE_TOKEN = "/kubesup-token/token"


class Deployment(BaseTrial):
    """The steps that all ways share."""

    def __init__(self, api: ApiServer, layout: Layout, directory: Path) -> None:
        super().__init__(api, f"stock-{directory.name}", directory)
        self.layout = layout
        self.workload = f"{layout.kind}/web"
        self.load: Load | None = None
        self._project = directory / "web"
        self._tag = "latest"
        self._client = Client(layout.exchange.fast, layout.port)

    def run(self, steps: Callable) -> None:
        self._create_namespace(self.layout.pod_security)
        try:
            steps(self)
        finally:
            if self.load:
                self.load.stop()
            self._save_state("--container=main")
            self._watch.close()
            self._api.request("DELETE", f"/api/v1/namespaces/{self.namespace}")

    def _template(self, release: Release) -> str:
        file = HERE / "templates" / (self.layout.template or self.layout.file)
        return file.read_text().replace("TEMPLATE", release.template)

    def render(self, release: Release) -> str:
        return re.sub(r"{{cfg\.(\w+)}}", lambda match: getattr(release, match[1]), self._template(release))

    def _apply(self) -> None:
        self.kubectl("apply", "--validate=false", f"--kustomize={self._project}")

    def pods(self) -> list[Pod]:
        return [pod for pod in self._watch.pods() if not pod.is_deleted]

    def ready_pods(self) -> list[Pod]:
        return [pod for pod in self.pods() if pod.is_ready]

    def start_load(self) -> None:
        address = self.kubectl("get", "service/web", "--output=jsonpath={.spec.clusterIP}")
        self.wait_until("the Service responds", lambda: self._client.request(address, timeout=2).edit)
        self.load = Load(Client(self.layout.exchange.slow, self.layout.port), address, pods=list, log=self.log)
        self.wait_until("a slow request has completed", lambda: self.load.responses)

    def replace_pod(self) -> None:
        pod = self.ready_pods()[0]
        self.kubectl("delete", "pod", pod.name, "--wait=false")
        self.wait_until(f"{pod.name} is deleted", lambda: pod.uid not in [other.uid for other in self.pods()])

    def await_ready(self) -> None:
        replicas = self.layout.replicas
        self.wait_until(f"{replicas} Pods are ready", lambda: len(self.ready_pods()) == replicas)

    def await_terminations(self) -> None:
        self.wait_until("no Pod is terminating", lambda: not any(pod.is_deleted for pod in self._watch.pods()))

    def expect_serving(self, release: Release) -> None:
        self.await_ready()
        edit = f"t{release.template}v{release.value}"
        for pod in self.ready_pods():
            response = self._client.request(pod.address)
            self.expect(response.edit == edit, f"{pod.name} responds with {edit}, not {response}")
            if self.layout.has_own_site:
                self._expect_own_site(pod)

    def _expect_own_site(self, pod: Pod) -> None:
        """Expects a response that needs the image's default.conf and its mime.types."""

        def request(connection: socket.socket) -> str:
            connection.sendall(b"GET /style.css HTTP/1.0\r\nHost: localhost\r\n\r\n")
            with HTTPResponse(connection) as response:
                response.begin()
                return f"{response.getheader('Content-Type')} from the site of tag {response.getheader('Image-Tag')}"

        expected = f"text/css from the site of tag {self._tag}"
        response = self._client.request(pod.address, request=request)
        self.expect(response.edit == expected, f"{pod.name} serves {expected}, not {response}")

    def await_snapshots(self) -> None:
        for pod in self.pods():
            self.wait_until(f"{pod.name} has saved its data", pod.processes()[0].path(self.layout.snapshot).exists)

    def await_worker(self, pod: Pod | None = None) -> dict[str, str]:
        """Returns the fields of /proc/PID/status for the oldest process that has the expected user in a Pod."""

        def find() -> dict[str, str] | None:
            for process in (pod or self.pods()[0]).processes(self.layout.process):
                fields = dict(re.findall(r"(\w+):\t(.*)", Path(f"/proc/{process.pid}/status").read_text()))
                if int(fields["Uid"].split()[1]) == self.layout.uid:
                    return fields
            return None

        return self.wait_until(f"{self.layout.process} runs as user {self.layout.uid}", find)

    def run_as(self, worker: dict[str, str], *command: str) -> tuple[int | None, str, str]:
        """Runs a command with a worker's user, groups and file system."""
        user = f"--userspec=+{self.layout.uid}:+{worker['Gid'].split()[1]}"
        groups = f"--groups={','.join(worker['Groups'].split())}"
        return self._execute(["chroot", user, groups, f"/proc/{worker['Pid']}/root", *command], TIMEOUT)

    def response(self, pod: Pod) -> str | None:
        """Returns the edit with which a Pod responds."""
        return self._client.request(pod.address).edit


class Plain(Deployment):
    def create(self) -> None:
        layout = self.layout
        manifest = Template((HERE / "plain.yaml").read_text())
        text = manifest.substitute(vars(layout), file=layout.file, command=json.dumps(layout.command))
        kustomization = {"resources": ["web.yaml"], "configMapGenerator": [{"name": "web", "files": [layout.file]}]}
        self._project.mkdir()
        (self._project / "web.yaml").write_text(text)
        (self._project / "kustomization.yaml").write_text(json.dumps(kustomization))

    def apply(self, release: Release) -> None:
        (self._project / self.layout.file).write_text(self.render(release))
        self._apply()

    def expect_success(self, release: Release) -> None:
        self.kubectl("rollout", "status", self.workload)
        self.expect_serving(release)

    def expect_failure(self, pattern: str) -> None:
        """Ignores the pattern, because kubectl does not report the cause."""
        self.wait_until("a new Pod fails", lambda: any(pod.restarts for pod in self.pods()))

    def expect_privileges(self) -> None:
        self.await_worker()


class Project(Deployment):
    """The steps that all projects share."""

    def _kubesup(self, *arguments: str, status: int = 0, wrapper: tuple[str, ...] = ()) -> str:
        command = ["env", f"--chdir={self._directory}", *wrapper, os.environ["NODE_KUBESUP"], *arguments]
        actual, output, errors = self._execute(command, GATE_TIMEOUT)
        self.log(output + errors)
        self.expect(actual == status, f"kubesup {arguments[0]} exits with {status}, not {actual}: {output}{errors}")
        return output + errors

    def run_script(self, script: str) -> None:
        """Runs commands from the documentation in this namespace. All of them must succeed."""
        programs = self._directory / "bin"
        programs.mkdir(exist_ok=True)
        for name, variable in (("kubectl", "KUBECTL"), ("kubesup", "NODE_KUBESUP")):
            (programs / name).write_text(f'#!/bin/sh\nexec "${variable}" "$@" -n {self.namespace}\n')
            (programs / name).chmod(0o755)
        command = ["env", f"PATH={programs}:{os.environ['PATH']}", "bash", "-eo", "pipefail", "-c", script]
        status, output, errors = self._execute(command, GATE_TIMEOUT)
        self.log(output + errors)
        self.expect(status == 0, f"{script} succeeds: {output}{errors}")

    def _init(self, flags: list[str], warnings: tuple[str, ...], wrapper: tuple[str, ...] = ()) -> str:
        layout = self.layout
        command = ["--", *layout.command] if layout.command else []
        output = self._kubesup("init", "web", "--image", layout.image, *flags, *layout.flags, *command, wrapper=wrapper)
        for text in warnings:
            self.expect(re.search(f"warning:.*{text}", output), f'a warning mentions "{text}": {output}')
        for warning in re.findall("warning:.*", output):
            self.expect(any(text in warning for text in warnings), f"init does not print {warning}")
        return output

    def _check(self) -> None:
        self._kubesup("check", "--strict", "-k", "web")

    def restart_program_in_container(self) -> None:
        manifest = self._project / f"{self.layout.kind}.yaml"
        manifest.write_text(manifest.read_text().replace("on-exit: restart-until-healthy", "on-exit: restart"))

    def upgrade_in_manifest(self, tag: str) -> None:
        """Changes only the image of the container `main`."""
        manifest = self._project / f"{self.layout.kind}.yaml"
        before, separator, main = manifest.read_text().partition("- name: main\n")
        manifest.write_text(
            before + separator + re.sub("image: .*", f"image: {self.layout.image}:{tag}", main, count=1)
        )
        self._upgrade(tag)

    def upgrade_with_kustomize(self, tag: str) -> None:
        with open(self._project / "kustomization.yaml", "a") as kustomization:
            kustomization.write(f'images: [{{name: {self.layout.image}, newTag: "{tag}"}}]\n')
        self._upgrade(tag)

    def _upgrade(self, tag: str) -> None:
        self._tag = tag
        self._check()
        self._apply()

    def _wait(self, status: int) -> str:
        return self._kubesup("rollout", "status", self.workload, "--wait", "-n", self.namespace, status=status)

    def expect_success(self, release: Release) -> None:
        self._wait(status=0)
        self.expect_serving(release)

    def expect_failure(self, pattern: str) -> None:
        output = self._wait(status=1)
        self.expect(re.search(pattern, output), f'--wait mentions "{pattern}": {output}')

    def expect_privileges(self) -> None:
        """Expects the image's user. If the program has dropped privileges, it must not be able to read the token."""
        worker = self.await_worker()
        if not self.layout.starts_as_root:
            return
        # If `init` could not read the image, it has also prepared for a user other than root.
        token = PRIVATE_TOKEN if "cannot read image" in self.layout.warnings else TOKEN
        kubectl = [os.environ["KUBECTL"], f"--namespace={self.namespace}"]
        status, _, errors = self._execute([*kubectl, "exec", self.pods()[0].name, "--", "cat", token], TIMEOUT)
        self.expect(status == 0, f"root can read the token: {errors}")
        errors = self.run_as(worker, "/bin/cat", token)[2]
        self.expect(f"{token}: Permission denied" in errors, f"the worker cannot read the token: {errors}")


class TemplateProject(Project):
    """A project from `init --template`. An edit changes a value."""

    def create(self, wrapper: tuple[str, ...] = (), path: str = "") -> str:
        """Runs `kubesup init`, and returns its output. `wrapper` precedes the command."""
        layout = self.layout
        (self._directory / layout.file).write_text(self._template(FIRST))
        flags = ["--template", f"{layout.file}={path or layout.path}", *(layout.reload or ["--recipe=none"])]
        output = self._init(flags, layout.warnings, wrapper)
        (self._project / "default.toml").write_text(f'value = "{FIRST.value}"\nsetting = ""\n')
        self._check()
        return output

    def apply(self, release: Release) -> None:
        (self._project / "config" / self.layout.file).write_text(self._template(release))
        if release != FIRST:
            (self._project / "values.toml").write_text(f'value = "{release.value}"\nsetting = "{release.setting}"\n')
        self._apply()


class FileProject(Project):
    """A project from `init --file`. An edit changes the file itself."""

    def create(self) -> None:
        layout = self.layout
        (self._directory / layout.file).write_text(self.render(FIRST))
        health_check = layout.health_check or f"http://pod-ip:{layout.port}/"
        flags = ["--file", f"{layout.file}={layout.path}", "--health-check", health_check]
        if layout.reload:
            self._init([*flags, *layout.reload], layout.warnings)
        else:
            self._init([*flags, "--recipe=none", "--reconfigure=restart"], (*layout.warnings, "restart"))
        self._check()

    def apply(self, release: Release) -> None:
        (self._project / "files" / self.layout.file).write_text(self.render(release))
        self._apply()

    def instances(self) -> set[tuple]:
        """Identifies each Pod and its container, and the program's main process unless an edit restarts it."""
        instances = set()
        for pod in self._watch.pods():
            process = pod.main_process(self.layout.process)
            self.expect(process, f"{pod.name} runs {self.layout.process}")
            instances.add((pod.name, pod.uid, pod.restarts, process if self.layout.reload else None))
        return instances

    def expect_instances(self, before: set[tuple]) -> None:
        after = self.instances()
        self.expect(after == before, f"nothing is replaced or restarted, but {before} became {after}")
