"""Runs one project scenario in one way: with the output of `kubesup init`, or with plain kustomize."""

import base64
import dataclasses
import hashlib
import json
import os
import re
import shutil
import time
from pathlib import Path

from base_trial import TIMEOUT
from load import PORT, Client
from node import ApiServer, Pod
from programs import NGINX
from trial import HERE, Gate, Trial, Way

STATE_ANNOTATION = "kubesup.dev/rollout-state"
# With the default settings, an edit of a value needs two stability windows, and a drain for each Pod.
GATE_TIMEOUT = 2 * TIMEOUT
RELOAD_FLAGS = ["--check=nginx -t -c nginx.conf", "--reconfigure=signal:HUP", "--reconfigure-confirm=workers"]


@dataclasses.dataclass(frozen=True)
class Release:
    """The content of the user's files."""

    image: str = "1"
    template: str = "1"
    value: str = "1"
    setting: str = ""
    """An additional line in the template."""

    @property
    def edit(self) -> str:
        """The program's response."""
        return f"i{self.image}t{self.template}v{self.value}"

    @property
    def nginx_conf(self) -> str:
        text = (HERE / "project/nginx.conf").read_text()
        return text.replace("TEMPLATE", self.template).replace("SETTING", self.setting)


FIRST = Release()


def replace_in(file: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, lambda _: replacement, file.read_text())
    if count != 1:
        raise ValueError(f'{file} has {count} matches for "{pattern}", expected one')
    file.write_text(text)


def encode_fields(*fields: bytes) -> bytes:
    """Encodes the fields of a stored copy or a hash, as src/rollout/revision.rs describes."""
    return b"".join(len(field).to_bytes(8) + field for field in fields)


def short_hash(fields: bytes) -> str:
    return hashlib.sha256(fields).hexdigest()[:12]


def forge_state(path: str, token: str, pod: Pod, config_maps: dict[str, dict[str, str]]) -> None:
    """Patches the state at an API path, so that the latest revision has failed and these ConfigMaps are stable."""
    copy, hashed = b"kubesup-stored-copy 1\n", b""
    for name, data in sorted(config_maps.items()):
        items = [(key.encode(), value.encode()) for key, value in sorted(data.items())]
        hashes = [(key, hashlib.sha256(value).digest()) for key, value in items]
        copy += encode_fields(name.encode(), *sum(items, ()), b"")
        hashed += encode_fields(name.encode(), *sum(hashes, ()), b"")
    revision = short_hash(hashed)

    state = json.loads(ApiServer().request("GET", path)["metadata"]["annotations"][STATE_ANNOTATION])
    failure = {"pod": pod.name, "reason": "a forged failure", "cause": "exit"}
    state["group"] |= {"stable": revision, "stage": {"failed": failure}}
    group = json.dumps(state["group"], sort_keys=True, separators=(",", ":"))
    state["checksum"] = short_hash(encode_fields(group.encode()))
    patch = {
        "metadata": {"annotations": {STATE_ANNOTATION: json.dumps(state, sort_keys=True)}},
        "binaryData": {f"stored-copy-{revision}": base64.b64encode(copy).decode()},
    }
    ApiServer(token).request("PATCH", path, patch)


class ProjectTrial(Trial):
    """Deploys with `kubectl apply -k` instead of Helm."""

    @property
    def _project(self) -> Path:
        return self._directory / "app"

    @property
    def _manifest(self) -> Path:
        return self._project / ("deployment.yaml" if self.way is Way.KUBESUP else "app.yaml")

    def run_init(self, *arguments: str) -> None:
        # The image is only on the node, so init must find no tool that would query a registry.
        env = ["env", f"--chdir={self._directory}", "PATH=/nonexistent"]
        status, _, errors = self._execute([*env, os.environ["NODE_KUBESUP"], "init", "app", *arguments], TIMEOUT)
        self.expect(status == 0, f"kubesup init succeeds: {errors}")

    def apply_project(self) -> None:
        self.kubectl("apply", "--validate=false", f"--kustomize={self._project}")

    def write_files(
        self, first: Release = FIRST, replicas: int = 3, wrapper: str = "exec", http: bool = False, reload: bool = False
    ) -> None:
        """Creates the files. `wrapper` is shell code that precedes the command, and `http` checks /.

        `reload` adds the README's check and reload.
        """
        self._program = dataclasses.replace(NGINX, container="main")
        self._values, self.client = {"replicas": replicas}, Client(NGINX.request)
        command = ["sh", "-c", f'{wrapper} nginx -g "daemon off;" -c "$0"']
        if self.way is Way.KUBESUP:
            (self._directory / "nginx.conf").write_text(first.nginx_conf)
            flags = ["--image=app:1", f"--port={PORT}", "--template=nginx.conf", "--user=65534:65534"]
            flags += [f"--health-check=http://pod-ip:{PORT}/"] if http else []
            flags += RELOAD_FLAGS if reload else []
            self.run_init(*flags, "--", *command, "nginx.conf")
            (self._project / "default.toml").write_text(f'value = "{FIRST.value}"\n')
        else:
            shutil.copytree(HERE / "project/control", self._project)
            replace_in(self._manifest, "COMMAND", json.dumps([*command, "/config/nginx.conf"]))
            replace_in(self._manifest, "PROBE", f"{'httpGet' if http else 'tcpSocket'}: {{port: {PORT}}}")
        replace_in(self._manifest, "replicas: 3", f"replicas: {replicas}")

    def create(self, first: Release = FIRST, **options: object) -> None:
        """Creates and applies the files. `write_files` has the options."""
        self.write_files(first, **options)
        self.apply(first)

    def deploy(self, first: Release = FIRST, **options: object) -> None:
        """Deploys the first release, and starts to measure. `write_files` has the options."""
        self.create(first, **options)
        self.start_load()
        self.expect_success()
        self.result.gates, self.result.gate_seconds = [], 0

    def apply(self, release: Release) -> None:
        """Edits the files, applies them, and does not wait."""
        self._edit = release.edit
        replace_in(self._manifest, r'image: "?app:\d"?', f"image: app:{release.image}")
        if self.way is Way.KUBESUP:
            (self._project / "config/nginx.conf").write_text(release.nginx_conf)
            if release.value != FIRST.value:
                (self._project / "values.toml").write_text(f'value = "{release.value}"\n')
        else:
            (self._project / "nginx.conf").write_text(release.nginx_conf.replace("{{cfg.value}}", release.value))
        self.apply_project()

    def time_release(self, release: Release) -> None:
        """Applies a release, and records the time until the way's `rollout status` command succeeds."""
        started = time.monotonic()
        self.apply(release)
        applied = time.monotonic()
        self.result.release_seconds.append(applied - started)
        if self.way is Way.KUSTOMIZE:
            self.kubectl("rollout", "status", self.workload)
            self.result.gate_seconds += time.monotonic() - applied
        self.expect_success()

    def undo(self, previous: Release) -> None:
        self._edit = previous.edit
        self.kubectl("rollout", "undo", self.workload)

    def expect_success(self) -> None:
        """Waits until the latest release is complete, and until the Pods that it replaced have stopped."""
        self.expect_gate(Gate.SUCCESS, seconds=GATE_TIMEOUT)
        self.expect_serving(self._edit)
        self.wait_for_termination()

    def wait_for_termination(self) -> None:
        self.wait_until("no Pod is terminating", lambda: not any(pod.is_deleted for pod in self._watch.pods()))

    def expect_failure(self, mentions: str) -> None:
        """Expects that the program does not start with the latest release, and that the Service keeps the first."""
        if self.way is Way.KUBESUP:
            self.expect_gate(Gate.FAILED, mentions=mentions, seconds=GATE_TIMEOUT)
        else:
            self.wait_until("a new Pod fails", lambda: any(pod.restarts for pod in self.pods()))
        self.expect_service(FIRST.edit)

    def read(self, pod: Pod) -> dict:
        """Returns the Pod's manifest."""
        return self._api.request("GET", f"/api/v1/namespaces/{self.namespace}/pods/{pod.name}")

    def forge_state(self, pod: Pod, config_maps: dict[str, dict[str, str]]) -> None:
        """Uses the Pod's token to mark the latest revision as failed, and to store ConfigMaps as the stable one."""
        token = next(Path(os.environ["NODE_WORK"]).glob(f"kubelet/pods/{pod.uid}/volumes/*/*/token")).read_text()
        path = f"/api/v1/namespaces/{self.namespace}/configmaps/kubesup.app.default.rollout"
        forge_state(path, token, pod, config_maps)
