"""The situations in which a bind must be as reliable as the address of its Service.

Each function's name starts with `bind_`. It runs once, with concurrent requests on each `Route`. These conditions apply
to every scenario:

- Neither proxy has more failed requests than the Service's address, unless the scenario calls `allow_errors`.
- No proxy restarts.
"""

import itertools
import json
import re

from base_trial import TIMEOUT
from bind_trial import PROXIES, BindTrial, Route
from node import Pod
from trial import Gate, scenario

BACKEND = Route.SERVICE
# The preStop sleep in the subset for CI, where a busy machine can delay a reload or a new Pod by many seconds.
LONG_PRE_STOP = 25


# Common steps


def expect_recovery(trial: BindTrial) -> None:
    trial.wait_for_pods(BACKEND)
    trial.expect_ready_backends()


def update_backend(trial: BindTrial) -> None:
    trial.kubectl("rollout", "restart", "deployment/web")
    expect_recovery(trial)


def scale_backend(trial: BindTrial, replicas: int) -> None:
    trial.kubectl("scale", "deployment/web", f"--replicas={replicas}")
    expect_recovery(trial)


def stall_backend(trial: BindTrial, image: str = "nginx:typo") -> Pod:
    """Mistypes the image tag, and returns the Pod that cannot start when it has an address."""
    trial.kubectl("set", "image", "deployment/web", f"web={image}")

    def stalled_pods() -> list[Pod]:
        return [pod for pod in trial.pods(BACKEND) if pod.address and pod.container_spec["image"] == image]

    return trial.wait_until("a Pod with the typo has an address", stalled_pods)[0]


def allow_return_from_outage(trial: BindTrial) -> None:
    trial.allow_errors(Route.NGINX, 2, because="it uses a returning backend only after a check and a reload")
    trial.allow_errors(
        Route.HAPROXY,
        10,
        because="an outage makes its Pods unready until a reload, a health check (5 s) and a probe (2 s) have passed",
    )


def update_backend_during_edit(trial: BindTrial, edits: dict[Route, dict[str, str]], rendered: str) -> None:
    """Edits the proxies' ConfigMaps, and updates the backend when each canary has a text in its configuration."""

    def has_edit(proxy: Route) -> bool:
        directories = [pod.processes()[0].path(f"/kubesup/svc/{proxy.value}/config") for pod in trial.pods(proxy)]
        return any(rendered in file.read_text() for directory in directories for file in directory.glob("[!.]*"))

    trial.install_backend()
    trial.install_proxies(replicas=2)
    trial.expect_gates(Gate.SUCCESS)
    for proxy, data in edits.items():
        trial.kubectl("patch", f"configmap/{proxy.value}-config", f"--patch={json.dumps({'data': data})}")
    for proxy in PROXIES:
        trial.wait_until(f"the canary of {proxy.value} has the edit", lambda: has_edit(proxy))
    update_backend(trial)


# Changes to the backend


@scenario()
def bind_routine_operations(trial: BindTrial) -> None:
    trial.install_backend(replicas=2)
    trial.install_proxies()
    update_backend(trial)
    scale_backend(trial, 4)
    trial.evict(trial.pods(BACKEND)[0])
    expect_recovery(trial)
    scale_backend(trial, 1)
    update_backend(trial)
    stall_backend(trial)
    trial.observe(5)
    trial.expect_ready_backends()


@scenario()
def bind_first_in_stalled_update(trial: BindTrial) -> None:
    """The templates use only `first`. Members are sorted by name, and the Pod that cannot start has the lowest."""

    def use_first(config: str) -> str:
        loop = r"(?s){{#eachAlive bind.backend.members(.*?){{/eachAlive}}"
        trial.expect(re.search(loop, config), "the template lists the members")
        return re.sub(loop, r"{{#with bind.backend.first\1{{/with}}", config)

    trial.install_backend()
    # A name contains the hash of the Pod template. After a high hash, about half of the attempts below succeed.
    while (working := trial.pods(BACKEND)[0]).name < "web-7":
        trial.kubectl("rollout", "restart", "deployment/web")
        trial.wait_for_pods(BACKEND)
    trial.install_proxies(change_config=use_first)
    for attempt in itertools.count():
        if stall_backend(trial, f"nginx:typo-{attempt}").name < working.name:
            break
    trial.observe(5)
    trial.expect_ready_backends()
    trial.kubectl("set", "image", "deployment/web", "web=nginx:node")
    update_backend(trial)


@scenario(short=True)
def bind_new_port(trial: BindTrial) -> None:
    """Both the Service and its EndpointSlice list the new port first."""
    trial.install_backend()
    trial.install_proxies()
    patch = [{"op": "add", "path": "/spec/ports/0", "value": {"name": "metrics", "port": 9102}}]
    trial.kubectl("patch", "service/web", "--type=json", f"--patch={json.dumps(patch)}")
    first_ports = ["get", "endpointslices", "--output=jsonpath={.items[*].ports[0].name}"]
    trial.wait_until("the EndpointSlice lists the new port first", lambda: "metrics" in trial.kubectl(*first_ports))
    trial.observe(5)
    trial.expect_ready_backends()


@scenario()
def bind_only_backend_evicted(trial: BindTrial) -> None:
    """The terminating Pod serves until its replacement is Ready."""
    trial.install_backend(pre_stop=LONG_PRE_STOP)
    trial.install_proxies()
    trial.evict(trial.pods(BACKEND)[0])
    expect_recovery(trial)


@scenario()
def bind_backend_crashes(trial: BindTrial) -> None:
    trial.install_backend(replicas=2)
    trial.install_proxies()
    trial.kill_container(trial.pods(BACKEND)[0])
    expect_recovery(trial)


@scenario()
def bind_only_backend_crashes(trial: BindTrial) -> None:
    allow_return_from_outage(trial)
    trial.install_backend()
    trial.install_proxies()
    trial.kill_container(trial.pods(BACKEND)[0])
    expect_recovery(trial)


@scenario(short=True)
def bind_address_without_reload(trial: BindTrial) -> None:
    def bind_address(template: dict) -> None:
        annotations = template["metadata"]["annotations"]
        annotations |= {"kubesup.dev/bind": "backend:web:address", "kubesup.dev/reconfigure": "restart"}
        del annotations["kubesup.dev/reconfigure-confirm"]

    trial.install_backend(pre_stop=LONG_PRE_STOP)
    trial.install_proxies(change_pod=bind_address)
    update_backend(trial)


# Changes to the backend while the proxies start, terminate or try an edit


@scenario()
def bind_proxy_update(trial: BindTrial) -> None:
    trial.install_backend(replicas=2)
    trial.install_proxies(replicas=2)
    trial.kubectl("rollout", "restart", "deployment/nginx", "deployment/haproxy", "deployment/web")
    trial.wait_for_pods(*PROXIES)
    expect_recovery(trial)


@scenario()
def bind_start_in_outage(trial: BindTrial) -> None:
    """The proxies start without a ready endpoint. The load starts when the backend returns."""
    allow_return_from_outage(trial)
    trial.install_backend()
    working = trial.pods(BACKEND)[0]
    trial.kubectl("patch", "deployment/web", '--patch={"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}}')
    stall_backend(trial)
    trial.wait_until("the working Pod has stopped", lambda: not working.processes())
    trial.create_proxies()
    for proxy in PROXIES:
        # The check hook runs the same executable, but without a worker.
        name = proxy.value
        trial.wait_until(f"{name} runs", lambda: any(pod.processes(name)[1:] for pod in trial.pods(proxy)))
    trial.kubectl("rollout", "undo", "deployment/web")
    trial.start_load(wait_for=(BACKEND,))
    trial.wait_for_pods(*PROXIES)
    expect_recovery(trial)


@scenario(short=True)
def bind_post_start_hook(trial: BindTrial) -> None:
    """The kubelet publishes the Pod's address only after the hook, which waits until the proxy listens."""

    def add_hook(template: dict) -> None:
        script = f"until case $(cat /proc/net/tcp) in *00000000:{8080:X}*) ;; *) false ;; esac; do sleep 1; done"
        template["spec"]["containers"][0]["lifecycle"] = {"postStart": {"exec": {"command": ["sh", "-c", script]}}}

    trial.install_backend(pre_stop=LONG_PRE_STOP)
    trial.install_proxies(change_pod=add_hook)
    update_backend(trial)


@scenario(short=True)
def bind_sidecar_in_deleted_pod(trial: BindTrial) -> None:
    """The main container ignores SIGTERM. The requests to the Pod's address represent its remaining work."""

    def make_sidecar(template: dict) -> None:
        spec = template["spec"]
        spec["initContainers"] = [spec["containers"][0] | {"restartPolicy": "Always"}]
        spec["containers"] = [{"name": "main", "image": "nginx:node", "command": ["sleep", "infinity"]}]
        spec["terminationGracePeriodSeconds"] = 2 * TIMEOUT

    trial.install_backend(pre_stop=LONG_PRE_STOP)
    trial.create_proxies(change_pod=make_sidecar)
    trial.wait_for_pods(*PROXIES)
    trial.start_load(to_pods=True)
    trial.kubectl("scale", "deployment/nginx", "deployment/haproxy", "--replicas=0")
    trial.wait_until("the proxies' Pods are being deleted", lambda: not any(map(trial.pods, PROXIES)))
    update_backend(trial)


@scenario()
def bind_good_edit(trial: BindTrial) -> None:
    edits = {Route.NGINX: {"worker_connections": "777"}, Route.HAPROXY: {"config.yaml": "maxconn: 777"}}
    update_backend_during_edit(trial, edits, rendered="777")
    trial.expect_gates(Gate.SUCCESS)
    trial.expect_ready_backends()


@scenario()
def bind_refused_edit(trial: BindTrial) -> None:
    """The check hooks accept the edit, but the proxies cannot listen on kubesup's port."""
    trial.allow_errors(Route.HAPROXY, 2, because="HAProxy pauses its listeners for 2 s while it tries to use the port")
    edits = {Route.NGINX: {"port": "9631"}, Route.HAPROXY: {"config.yaml": "rules: bind :9631"}}
    update_backend_during_edit(trial, edits, rendered="9631")
    trial.expect_gates(Gate.FAILED, mentions="did not confirm the reload")
    # The ConfigMaps still contain the failed edit.
    update_backend(trial)
