"""Runs the tests of tests/node/stock.sh concurrently. A test's name starts with the name of its image.

Each test creates a project with one `kubesup init` command. Most then change it under slow requests:

- With `--file`, the tests named IMAGE-file edit the file, deploy a typo, replace a Pod and fix the typo. No request may
  fail, and no edit may replace a Pod. `--wait` must show the program's error, and the new Pod must start with the
  previous file. Redis and the static program cannot reload, so they use `--reconfigure restart`. The tests with one Pod
  stop the requests before they replace it.
- With `--template`, the tests named after an image edit a value, deploy a typo, replace a Pod, revert the typo, and
  undo a release. The project must fail no more requests than a plain Deployment, which has a readiness probe but no
  `preStop` hook.

An HTTP server must complete each request that it accepts, and a worker that has dropped privileges must not be able to
read the token.

The nginx image `unprivileged` has a user other than root and no `cp`, and `shell` has its command in shell form. The
`unprivileged` projects add a file to conf.d or replace nginx.conf, and must still serve the image's own site with its
mime.types. With `--file`, they also upgrade the image, and must then serve the new image's site.
"""

import os
import shutil
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

from attacks import GuideChart, PlainChart, forge_and_recover, read_token, redirect_link
from base_trial import Violation, prepare_node
from deployments import HERE, FileProject, Plain, Project, TemplateProject
from layouts import LAYOUTS, Layout
from node import ApiServer
from project_trial import FIRST
from report import print_logs_in_ci

EDIT = replace(FIRST, value="2")
TYPO = replace(EDIT, setting="mispelled on;")
FIX = replace(FIRST, value="3")
RELEASE = replace(EDIT, template="2")
# More tests would overload two cores, and exceed the kubelet's limit of 110 Pods during their rolling updates.
CONCURRENCY = 10


def deploy(trial: Plain | Project, **options: object) -> None:
    trial.create(**options)
    trial.apply(FIRST)
    trial.expect_success(FIRST)
    trial.expect_privileges()


def lifecycle(trial: Plain | TemplateProject) -> None:
    deploy(trial)
    trial.start_load()
    if trial.layout.snapshot:
        trial.await_snapshots()
        # Each request to Redis is a write.
        trial.expect_serving(FIRST)
    trial.apply(EDIT)
    trial.expect_success(EDIT)

    trial.apply(TYPO)
    trial.expect_failure("mispelled")
    trial.expect_serving(EDIT)
    # The new Pod must start although the typo is still deployed.
    trial.replace_pod()
    trial.expect_serving(EDIT)
    trial.apply(EDIT)
    trial.expect_success(EDIT)

    trial.apply(RELEASE)
    trial.expect_success(RELEASE)
    trial.kubectl("rollout", "undo", trial.workload)
    trial.expect_success(EDIT)
    trial.await_terminations()


def file_lifecycle(trial: FileProject, upgrade: Callable[[Project, str], None] | None = None) -> None:
    deploy(trial)
    trial.start_load()
    instances = trial.instances()
    trial.apply(EDIT)
    trial.expect_success(EDIT)
    trial.expect_instances(instances)

    trial.apply(TYPO)
    trial.expect_failure("mispelled")
    trial.expect_serving(EDIT)
    trial.expect_instances(instances)

    if trial.layout.replicas == 1:
        # The Service has no other Pod during the replacement.
        trial.load.stop()
    # The new Pod must start although the typo is still deployed.
    trial.replace_pod()
    trial.expect_serving(EDIT)
    trial.await_terminations()
    trial.expect(not any(pod.restarts for pod in trial.pods()), "the new Pod starts at its first attempt")
    instances = trial.instances()
    trial.apply(FIX)
    trial.expect_success(FIX)
    trial.expect_instances(instances)

    if upgrade:
        upgrade(trial, "2")
        trial.expect_success(FIX)
        trial.await_terminations()


def deploy_and_edit(trial: TemplateProject) -> None:
    deploy(trial)
    trial.apply(EDIT)
    trial.expect_success(EDIT)


def deploy_offline(trial: TemplateProject) -> None:
    deploy(trial, wrapper=("PATH=/nonexistent",))


def link_to_directory(trial: TemplateProject) -> None:
    trial.create(path="/usr/share")
    trial.apply(FIRST)
    trial.wait_until("a container has started", lambda: any(pod.container_id or pod.restarts for pod in trial.pods()))
    started = time.monotonic()
    trial.expect_failure("cannot link /usr/share: a directory already exists; .*link the individual files")
    trial.expect(time.monotonic() - started < 90, "--wait fails within 90 s")


def expect_facts(trial: Project, tool: str, output: str) -> None:
    facts = output.partition("Created the project")[0]
    for text in (f"Read the image haproxy with {tool}:", "docker-entrypoint.sh", trial.layout.path, "USR1"):
        trial.expect(text in facts, f'init prints "{text}": {output}')


def read_with_skopeo(trial: TemplateProject) -> None:
    expect_facts(trial, "skopeo", trial.create())


def read_with_podman(trial: TemplateProject) -> None:
    wrapper = ("unshare", "--mount", "--net", f"{HERE}/podman.sh", f"{os.environ['NODE_STOCK']}/haproxy.tar")
    expect_facts(trial, "podman", trial.create(wrapper))


UNPRIVILEGED_MAIN = replace(LAYOUTS["unprivileged"], path="/etc/nginx/nginx.conf", template="unprivileged.conf")

# The tests of `init --template`.
TEMPLATE_TESTS: dict[str, tuple[Layout, Callable]] = {
    # An edit restarts these programs, which is the default.
    **{name: (replace(LAYOUTS[name], reload=()), lifecycle) for name in ("nginx", "haproxy", "mosquitto")},
    **{name: (LAYOUTS[name], lifecycle) for name in ("httpd", "redis", "static")},
    "shell": (LAYOUTS["shell"], deploy_and_edit),
    "unprivileged": (LAYOUTS["unprivileged"], deploy),
    "unprivileged-main": (UNPRIVILEGED_MAIN, deploy),
    "redis-offline": (
        replace(LAYOUTS["redis"], flags=("--port=6379",), warnings=("cannot read image",)),
        deploy_offline,
    ),
    "nginx-include": (replace(LAYOUTS["nginx"], path="/etc/nginx/nginx.conf"), deploy),
    "nginx-bad-link": (LAYOUTS["nginx"], link_to_directory),
    "haproxy-skopeo": (LAYOUTS["haproxy"], read_with_skopeo),
    "haproxy-podman": (LAYOUTS["haproxy"], read_with_podman),
    "haproxy-forged-value": (LAYOUTS["haproxy"], forge_and_recover),
}
# The tests of `init --file`.
FILE_TESTS: dict[str, tuple[Layout, Callable]] = {
    "unprivileged-file": (LAYOUTS["unprivileged"], partial(file_lifecycle, upgrade=Project.upgrade_in_manifest)),
    "unprivileged-main-file": (UNPRIVILEGED_MAIN, partial(file_lifecycle, upgrade=Project.upgrade_with_kustomize)),
    **{f"{name}-file": (layout, file_lifecycle) for name, layout in LAYOUTS.items() if name != "unprivileged"},
    "mosquitto-statefulset": (
        replace(LAYOUTS["mosquitto"], kind="statefulset", replicas=1, flags=("--storage=none",)),
        file_lifecycle,
    ),
    "nginx-daemonset": (
        replace(LAYOUTS["nginx"], kind="daemonset", replicas=1, flags=("--kind=daemonset",)),
        file_lifecycle,
    ),
    "haproxy-forged-file": (LAYOUTS["haproxy"], forge_and_recover),
    "mosquitto-redirect": (LAYOUTS["mosquitto"], redirect_link),
}
# The tests of the guide for charts. The chart's nginx.conf names no user for the workers.
CHART_TESTS: dict[str, tuple[Layout, Callable]] = {
    "nginx-chart-token": (replace(LAYOUTS["nginx"], uid=65534), read_token),
}
TESTS = TEMPLATE_TESTS | FILE_TESTS | CHART_TESTS
# The tests that also run without kubesup.
CONTROLS = {lifecycle: Plain, redirect_link: Plain, read_token: PlainChart}


def expect_no_failed_requests(project: Project) -> str:
    """Returns a summary of the requests."""
    responses = project.load.responses
    errors = [response.error for response in responses if not response.edit]
    summary = f"{len(errors)} of {len(responses)} requests failed"
    project.expect(not errors, f"every request succeeds, but {summary}: {set(errors)}")
    return summary


def compare_requests(project: Project, plain: Plain) -> str:
    """Returns a summary of the failed requests."""
    responses, control = project.load.responses, plain.load.responses
    failed, allowed = (sum(not response.edit for response in way) for way in (responses, control))
    summary = f"{failed} of {len(responses)} requests failed, and {allowed} of {len(control)} in the plain Deployment"
    project.expect(failed <= allowed, f"the project fails no more requests, but {summary}")
    # The control fails some connections to deleted Pods, which must not excuse these errors.
    errors = [response.error for response in responses if response.is_rejection]
    project.expect(not errors, f"the program completes each request, but {len(errors)} failed: {set(errors)}")
    return summary


def run_test(api: ApiServer, name: str) -> bool:
    """Returns whether the test passed. Keeps the logs of a failed test."""
    started = time.monotonic()
    layout, steps = TESTS[name]
    directory = Path(tempfile.mkdtemp(prefix="kubesup-stock-"))
    way = GuideChart if name in CHART_TESTS else FileProject if name in FILE_TESTS else TemplateProject
    project = way(api, layout, directory / name)
    trials = [project]
    if control := CONTROLS.get(steps):
        trials.append(control(api, replace(layout, pod_security="baseline"), directory / f"{name}-plain"))
    try:
        with ThreadPoolExecutor() as executor:
            list(executor.map(lambda trial: trial.run(steps), trials))
        summary = ""
        if steps is lifecycle:
            summary = f": {compare_requests(*trials)}"
        elif project.load:
            summary = f": {expect_no_failed_requests(project)}"
    except Exception as error:
        for logs in directory.iterdir():
            print_logs_in_ci(logs)
        reason = error if isinstance(error, Violation) else traceback.format_exc()
        print(f"FAILED: {name}: {reason}\n  The timelines and the logs are in {directory}", flush=True)
        return False
    print(f"ok - {name}{summary} (at {time.monotonic() - started:.0f} s)", flush=True)
    shutil.rmtree(directory)
    return True


def main() -> int:
    names = sys.argv[1:] or list(TESTS)
    for name in names:
        if name not in TESTS:
            sys.exit(f"unknown test {name}; choose from: {', '.join(TESTS)}")
    prepare_node()
    api = ApiServer()
    with ThreadPoolExecutor(max_workers=CONCURRENCY) as executor:
        results = list(executor.map(lambda name: run_test(api, name), names))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
