"""The bad edits that examples/nginx and examples/haproxy must survive, with three Pods each.

Each function's name starts with `bind_edit_`. The conditions in bind_scenarios.py also apply.

A typo must fail no request, and an edit that returns errors must reach only the canary. The failed edit must not
block a new Pod, new endpoints or a renewed certificate.
"""

import time

from bind_edit_trial import BindEditTrial, get_header, get_header_with_tls
from bind_scenarios import BACKEND, update_backend
from bind_trial import PROXIES, Route
from load import Client
from programs import http_get
from trial import Gate, scenario

HTTPS_PORT = 8443
# The seconds from a harmful edit until its rollback. They include the 5 seconds before the canary applies an edit.
ROLLBACK_TIMEOUT = 20
ERROR_RULES = {Route.NGINX: "return 503;", Route.HAPROXY: "http-request return status 503"}


def install_with_good_edit(trial: BindEditTrial) -> None:
    trial.install()
    trial.expect_gates(Gate.SUCCESS)
    containers = [trial.containers(proxy) for proxy in PROXIES]
    for proxy in PROXIES:
        trial.edit(proxy, "good")
    trial.expect_gates(Gate.SUCCESS)
    for proxy in PROXIES:
        trial.expect_serving(proxy, "good")
        trial.expect_no_errors(proxy)
    trial.expect([trial.containers(proxy) for proxy in PROXIES] == containers, "the edit restarts no container")


def expect_rollback(trial: BindEditTrial, proxy: Route) -> None:
    """Applies an edit that passes the check and responds with 503. It must fail only the canary's requests."""
    trial.allow_errors(proxy, ROLLBACK_TIMEOUT / 3, because="the canary serves requests until kubesup detects the harm")
    started = time.monotonic()
    trial.edit(proxy, "harmful", ERROR_RULES[proxy])
    name, *_ = trial.wait_until("a canary serves the edit", lambda: trial.pods_that_served(proxy, "harmful"), 30)
    canary = next(pod for pod in trial.pods(proxy) if pod.name == name)
    client = Client(get_header)
    trial.wait_until(f"{name} is rolled back", lambda: client.request(canary.address).edit == f"{name} good", 60)
    seconds = time.monotonic() - started
    trial.log(f"the rollback took {seconds:.1f} s")
    trial.expect(seconds <= ROLLBACK_TIMEOUT, f"the rollback takes at most {ROLLBACK_TIMEOUT} s, not {seconds:.1f} s")

    trial.expect_gates(Gate.FAILED, mentions=name, proxies=(proxy,))
    trial.expect_serving(proxy, "good")
    errors = trial.errors(proxy)
    trial.expect(errors == {f"503 {name} harmful"}, f"the only errors are 503 responses from {name}: {errors}")
    trial.reset_responses(proxy)


def replace_haproxy_pod(trial: BindEditTrial, failed_edit: str) -> None:
    """Deletes a Pod while the ConfigMap has a failed edit. The new Pod must start with the stable revision."""
    old_names = [pod.name for pod in trial.pods(Route.HAPROXY)]
    trial.kubectl("delete", "pod", old_names[0])
    trial.expect_serving(Route.HAPROXY, "good")
    [new] = [pod.name for pod in trial.pods(Route.HAPROXY) if pod.name not in old_names]
    # A Pod that started with the failed edit and then rolled back would have started a second worker.
    trial.expect(trial.kubectl("logs", new).count("New worker") == 1, f"{new} starts with the stable revision")
    trial.expect(not trial.pods_that_served(Route.HAPROXY, failed_edit), f"no Pod serves the {failed_edit} edit")


def update_backend_of_haproxy(trial: BindEditTrial) -> None:
    update_backend(trial)
    trial.expect_serving(Route.HAPROXY, "good")
    backends = {pod.name.rpartition("-")[2] for pod in trial.pods(BACKEND)}
    client = Client(http_get("/"))
    for pod in trial.pods(Route.HAPROXY):
        trial.wait_until(
            f"{pod.name} uses both new backends",
            lambda: {client.request(pod.address).edit for _ in range(10)} == backends,
            seconds=30,
        )
    trial.expect_no_errors(Route.HAPROXY)


def renew_certificate(trial: BindEditTrial) -> None:
    containers = trial.containers(Route.HAPROXY)
    trial.store_certificate(trial.renewed_certificate)
    client = Client(get_header_with_tls(trial.renewed_certificate), HTTPS_PORT)
    for pod in trial.pods(Route.HAPROXY):
        trial.wait_until(f"{pod.name} serves the renewed certificate", lambda: client.request(pod.address).edit, 30)
    trial.expect_serving(Route.HAPROXY, "good")
    trial.expect_no_errors(Route.HAPROXY)
    trial.expect(trial.containers(Route.HAPROXY) == containers, "the renewal restarts no container")


@scenario()
def bind_edit_typo(trial: BindEditTrial) -> None:
    """The check hooks of the examples reject the edit."""
    install_with_good_edit(trial)
    for proxy in PROXIES:
        trial.edit(proxy, "typo", "no-such-directive;")
    trial.expect_gates(Gate.FAILED, mentions="check hook")
    for proxy in PROXIES:
        trial.expect_serving(proxy, "good")
        trial.expect(not trial.pods_that_served(proxy, "typo"), f"no Pod of {proxy.value} serves the typo")
        trial.expect_no_errors(proxy)
    replace_haproxy_pod(trial, "typo")


@scenario()
def bind_edit_errors(trial: BindEditTrial) -> None:
    """The failed edit stays in the ConfigMap. It must not block a new Pod, new endpoints or a renewed certificate."""
    install_with_good_edit(trial)
    for proxy in PROXIES:
        expect_rollback(trial, proxy)
    replace_haproxy_pod(trial, "harmful")
    # bind-proxy-update tests the drain of a deleted Pod.
    trial.reset_responses(Route.HAPROXY)
    update_backend_of_haproxy(trial)
    renew_certificate(trial)
