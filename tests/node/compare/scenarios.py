"""The situations in which a labeled chart must be at least as safe as the plain chart.

Each function runs once for each of its ways. The first release has the edit "first", and by default it has three
replicas of nginx in a Deployment. These conditions apply to every scenario:

- kubesup fails no more requests than the checksum alone, unless the scenario calls `allow_errors`.
- A reload by kubesup fails no more requests than a reload by the sidecar.
- Whenever the gate succeeds, every Pod responds with the latest edit.
- No program restarts inside its container.
"""

import itertools
import re

from node import Pod
from programs import HAPROXY, NATS, PROMETHEUS, PROMETHEUS_TARGETS, REDIS, http_get
from trial import (
    ALL_WAYS,
    CHECKSUM_WAYS,
    KUBESUP_WAYS,
    RELOAD_WAYS,
    ROLLOUT_TIMEOUT,
    STABILITY_WINDOW,
    STALL_TIMEOUT,
    Gate,
    Trial,
    Way,
    scenario,
)

# nginx rejects the typo. It accepts the harmful edit, and then fails every request, including the probe.
TYPO = "no_such_directive;"
HARMFUL = "return 500;"
NEW_TEMPLATE = {"version": "2"}
MISSING_IMAGE = {"image": "missing"}
# The seconds in which kubesup must detect a harmful reload.
DETECTION_TIMEOUT = 20
STATE = "configmap/kubesup.app-kubesup.default.rollout"


# Common steps


def expect_rolling_update(trial: Trial, edit: str, **values: object) -> None:
    """Releases a good edit, which must replace every Pod."""
    old = {pod.uid for pod in trial.pods()}
    trial.release_and_wait(edit, **values)
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving(edit)
    trial.expect(not any(pod.uid in old for pod in trial.pods()), "every Pod is replaced")


def expect_good_edit(trial: Trial, edit: str = "good", **values: object) -> None:
    """Releases a good edit, which replaces the Pods only if the chart has a checksum."""
    if not trial.way.reloads:
        expect_rolling_update(trial, edit, **values)
        return
    trial.release_and_wait(edit, **values)
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving(edit)
    trial.expect_same_containers()


def expect_stall(trial: Trial, edit: str, **values: object) -> None:
    """Releases a bad edit, which must stall a rolling update and affect no old Pod."""
    succeeded = trial.release(edit, "--wait", f"--timeout={STALL_TIMEOUT}s", **values)
    trial.expect(not succeeded, "helm upgrade --wait fails")
    old_template = trial.original_pods[0].template

    def is_new_and_broken(pod: Pod) -> bool:
        return pod.template != old_template and (pod.restarts > 0 or trial.has_failed_probe(pod))

    # On a busy machine, Helm's short timeout alone would not show that the release is bad.
    trial.wait_until("a Pod of the new template fails", lambda: any(map(is_new_and_broken, trial.pods())))
    trial.expect_no_gate_success()
    trial.expect_service("first")
    for pod in trial.pods():
        if pod.template == old_template:
            trial.expect(trial.edits_served_by(pod) == {"first"}, f"{pod.name} keeps the first edit")
        else:
            trial.expect(not trial.was_ready(pod), f"{pod.name} does not become Ready")
    trial.expect(all(pod.template != old_template for pod in trial.disrupted_pods()), "no old Pod fails a request")


def expect_one_affected_pod(trial: Trial, edit: str) -> None:
    affected = {pod.name for pod in trial.pods_that_served(edit) + trial.disrupted_pods()}
    trial.expect(len(affected) <= 1, f"the edit reaches at most one Pod, not {sorted(affected)}")


def expect_bad_edit(trial: Trial, edit: str, mentions: str = "", **values: object) -> None:
    """Releases a bad edit, which must stall the rolling update, or be rolled back on one Pod after a reload."""
    if trial.way is not Way.RELOAD_KUBESUP:
        expect_stall(trial, edit, **values)
        return
    trial.release_and_wait(edit, **values)
    trial.expect_gate(Gate.FAILED, mentions=mentions)
    trial.expect_serving("first")
    expect_one_affected_pod(trial, edit)


def expect_unreported_error(trial: Trial, edit: str, error: str, **values: object) -> None:
    """Releases an edit that the sidecar gives to every Pod. Each program logs an error, but Helm succeeds."""
    trial.release_and_wait(edit, **values)
    trial.wait_until("every Pod logs the error", lambda: trial.pods_that_logged(error) == trial.pods())
    trial.expect_serving("first")


def expect_typo(trial: Trial) -> None:
    if trial.way is Way.SIDECAR:
        expect_unreported_error(trial, "typo", "unknown directive", config=TYPO)
    else:
        expect_bad_edit(trial, "typo", config=TYPO)


def expect_complete_outage(trial: Trial) -> None:
    """Expects that the sidecar breaks every Pod. The outage does not end, so only its beginning is measured."""
    trial.wait_until("every Pod fails", lambda: len(trial.disrupted_pods()) == len(trial.original_pods))
    trial.observe(DETECTION_TIMEOUT)
    trial.expect(not any(trial.request(pod).edit for pod in trial.pods()), "no Pod recovers")


def allow_harmful_reload(trial: Trial, replicas: int = 3) -> None:
    if trial.way is Way.RELOAD_KUBESUP:
        trial.allow_errors(DETECTION_TIMEOUT / replicas, because="a harmful reload fails one Pod until it is detected")


def expect_protected_start(trial: Trial, pod: Pod, restarts: int = 0) -> None:
    """Expects that a new container serves the first edit despite a bad ConfigMap. Without kubesup, it fails."""
    trial.expect_start(pod, "first" if trial.way.has_kubesup else None, restarts)


def replace_old_pod(trial: Trial) -> None:
    is_only_pod = len(trial.original_pods) == 1
    if is_only_pod:
        trial.begin_outage(because="the only working Pod is deleted")
    expect_protected_start(trial, trial.delete_pod(trial.old_pods()[0]))
    if trial.way.has_kubesup or not is_only_pod:
        trial.expect_service("first")


def restart_old_container(trial: Trial) -> None:
    pod = trial.old_pods()[0]
    trial.wait_until("the typo is in the ConfigMap's volume", lambda: pod.has_in_volume(TYPO))
    trial.begin_outage(because="a killed container refuses connections until it has left the Service")
    trial.kill_container(pod)
    expect_protected_start(trial, pod, restarts=1)


# Good edits


@scenario(ALL_WAYS)
def good_edit(trial: Trial) -> None:
    """Uses the default settings, so that the durations are those that a user sees."""
    trial.install(settings={"stability-window": None, "reconfigure-timeout": None, "rollout-timeout": None})
    if trial.way is Way.CHECKSUM_KUBESUP:
        trial.compare_release_time(25, because="the machine's load varies, while one stability window would add 30 s")
    expect_good_edit(trial)
    trial.expect("kubesup" not in trial.warnings, "Helm prints no warning")


@scenario(short=True)
def good_edit_and_helm_rollback(trial: Trial) -> None:
    trial.install(replicas=1)
    expect_good_edit(trial)
    trial.roll_back(1, "first")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("first")
    if trial.way is Way.RELOAD_KUBESUP:
        trial.expect_same_containers()


@scenario()
def good_edit_statefulset(trial: Trial) -> None:
    trial.install(kind="StatefulSet")
    expect_good_edit(trial)


@scenario()
def good_edit_with_new_template(trial: Trial) -> None:
    """The edit may need the new image, so the old Pods must not load it."""
    trial.install()
    expect_rolling_update(trial, "good", podLabels=NEW_TEMPLATE)
    for pod in trial.original_pods:
        trial.expect(trial.edits_served_by(pod) == {"first"}, f"{pod.name} keeps the first edit")


@scenario()
def good_edit_haproxy(trial: Trial) -> None:
    trial.install(HAPROXY)
    expect_good_edit(trial)


@scenario(short=True)
def good_edit_nats(trial: Trial) -> None:
    trial.install(NATS)
    expect_good_edit(trial)


@scenario()
def good_edit_prometheus(trial: Trial) -> None:
    trial.install(PROMETHEUS)
    expect_good_edit(trial)


@scenario()
def entrypoint_runs_only_once(trial: Trial) -> None:
    trial.install(container={"command": ["sh", "-c", 'mkdir /tmp/cache && exec nginx "$@"', "sh"]})
    expect_good_edit(trial)


@scenario()
def long_download(trial: Trial) -> None:
    """Each Pod has a download that outlasts every timeout. A reload must neither wait for it nor abort it."""
    trial.install(config="location /download { alias /usr/sbin/nginx; limit_rate 2k; }")
    downloads = [trial.client.connect(pod.address) for pod in trial.pods()]
    for download in downloads:
        download.sendall(b"GET /download HTTP/1.0\r\n\r\n")
        trial.expect(b"200 OK" in download.recv(100), "the download starts")
    expect_good_edit(trial)
    for download in downloads:
        if trial.way is Way.RELOAD_KUBESUP:
            # The first call returns all data that has already arrived.
            trial.expect(download.recv(2**24) and download.recv(1), "the download continues")
        download.close()


@scenario()
def one_pod_unready(trial: Trial) -> None:
    """A Pod that is unready for its own reasons does not keep an edit from the others."""
    trial.install()
    unready, *working = trial.pods()
    trial.file(unready, "/tmp/unready").touch()
    trial.wait_until("the Pod is unready", lambda: not trial.current(unready).is_ready)
    if trial.way is not Way.RELOAD_KUBESUP:
        expect_rolling_update(trial, "good")
        return
    trial.release("good")
    for pod in working:
        trial.wait_until(f"{pod.name} serves the edit", lambda: trial.request(pod).edit == "good")
    trial.expect_no_gate_success()
    trial.file(unready, "/tmp/unready").unlink(missing_ok=True)
    trial.expect_gate(Gate.SUCCESS)


@scenario()
def unready_during_reload(trial: Trial) -> None:
    """Like CoreDNS, the program fails its probe while it reloads, and the probe tolerates no failure."""
    trial.install(
        container={"readinessProbe": {"periodSeconds": 4, "failureThreshold": 1}},
        reload={"reconfigure": "exec:sh -c 'touch /tmp/unready; nginx -s reload; sleep 1; rm /tmp/unready'"},
    )
    if trial.way is Way.RELOAD_KUBESUP:
        trial.allow_errors(8, because="the kubelet can see the failure on all Pods, and probes again only after 4 s")
    for edit in ("good1", "good2", "good3"):
        expect_good_edit(trial, edit)


@scenario()
def edits_in_quick_succession(trial: Trial) -> None:
    """Edits that arrive within the stability window share one canary, and the last edit completes."""
    trial.install(settings={"stability-window": "25s"})
    superseded = ("good1", "good2", "good3")
    for edit in superseded:
        trial.release(edit)
        trial.wait_until(f"a Pod serves {edit}", lambda: trial.pods_that_served(edit))
    expect_good_edit(trial, "last")
    if trial.way is Way.RELOAD_KUBESUP:
        trial.expect(len(trial.pods_that_served(*superseded)) == 1, "only one Pod serves the superseded edits")


@scenario()
def tolerated_probe_failure(trial: Trial) -> None:
    """The chart's probe decides readiness, with its own period, thresholds and source address."""
    probe = {"periodSeconds": 5, "failureThreshold": 5, "successThreshold": 2}
    # Only the kubelet has the address of the bridge.
    only_kubelet = 'set $probe $uri@$remote_addr; if ($probe ~ "^/ready@(?!10.244.0.1$)") { return 403; }'
    trial.install(container={"readinessProbe": probe}, config=only_kubelet)
    for pod in trial.pods():
        trial.file(pod, "/tmp/unready").touch()
    trial.observe(12)
    trial.expect(all(pod.is_ready for pod in trial.pods()), "the Pods stay Ready")
    for pod in trial.pods():
        trial.file(pod, "/tmp/unready").unlink()
        trial.expect(probe.items() <= pod.container_spec["readinessProbe"].items(), "the probe is unchanged")
    trial.expect_serving("first")


@scenario((Way.RELOAD_KUBESUP,))
def good_edit_while_scaling(trial: Trial) -> None:
    """Like an autoscaler, the scenario changes the replica count at least once in every stability window."""
    trial.install(replicas=2, settings={"stability-window": "20s"})
    trial.release("good")
    trial.wait_until("a Pod serves the edit", lambda: trial.pods_that_served("good"))
    counts = itertools.cycle((3, 2))

    def scale_and_run_gate() -> bool:
        trial.kubectl("scale", trial.workload, f"--replicas={next(counts)}")
        gate, _ = trial.run_gate(seconds=14)
        trial.expect(gate in (Gate.SUCCESS, Gate.WAITING), "the gate does not fail")
        return gate is Gate.SUCCESS

    trial.wait_until("the gate succeeds", scale_and_run_gate)
    trial.expect_serving("good")


# Typos


@scenario(ALL_WAYS, short=True)
def typo(trial: Trial) -> None:
    """An old Pod is replaced, as after a node drain. A later release fixes the typo."""
    trial.install()
    expect_typo(trial)
    replace_old_pod(trial)
    trial.release_and_wait("fixed")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("fixed")


@scenario()
def typo_one_replica(trial: Trial) -> None:
    trial.install(replicas=1)
    expect_typo(trial)
    replace_old_pod(trial)


@scenario()
def typo_with_new_template(trial: Trial) -> None:
    """Many charts put their version in the Pod labels, so a release is a rolling update even without a checksum."""
    trial.install()
    expect_stall(trial, "typo", config=TYPO, podLabels=NEW_TEMPLATE)
    replace_old_pod(trial)


def undo_typo_and_replace_pod(trial: Trial) -> None:
    """`kubectl rollout undo` restores the Pod template, but leaves the typo in the ConfigMap."""
    expect_stall(trial, "typo", config=TYPO, podLabels=NEW_TEMPLATE)
    trial.kubectl("rollout", "undo", trial.workload)
    trial.wait_until("only Pods of the old template remain", lambda: trial.pods() == trial.old_pods())
    trial.expect_no_gate_success()
    replace_old_pod(trial)


@scenario(short=True)
def typo_and_undo(trial: Trial) -> None:
    trial.install()
    undo_typo_and_replace_pod(trial)


@scenario()
def typo_and_undo_one_replica(trial: Trial) -> None:
    trial.install(replicas=1)
    undo_typo_and_replace_pod(trial)


@scenario(short=True)
def typo_and_undo_with_recreate(trial: Trial) -> None:
    """No old Pod survives to record that the typo belongs to the new template, so the first start has the typo."""
    trial.install(replicas=1, workload={"strategy": {"type": "Recreate"}})
    trial.begin_outage(because="Recreate deletes every Pod first")
    trial.release("typo", config=TYPO, podLabels=NEW_TEMPLATE)
    trial.wait_until("the new Pod fails", lambda: any(pod.restarts for pod in trial.pods()))
    trial.kubectl("rollout", "undo", trial.workload)
    trial.wait_until(
        "only a Pod of the old template remains", lambda: trial.pods() and trial.pods() == trial.old_pods()
    )
    if trial.way.has_kubesup:
        trial.expect_serving("first")
    trial.expect_no_gate_success()


@scenario(ALL_WAYS)
def typo_and_container_restart(trial: Trial) -> None:
    trial.install()
    expect_typo(trial)
    restart_old_container(trial)


@scenario(short=True)
def typo_statefulset(trial: Trial) -> None:
    trial.install(kind="StatefulSet")
    expect_typo(trial)
    restart_old_container(trial)


@scenario()
def typo_daemonset(trial: Trial) -> None:
    """The only node cannot have both an old Pod and a stalled new one, so `OnDelete` keeps the old Pod."""
    trial.install(kind="DaemonSet", replicas=1, workload={"updateStrategy": {"type": "OnDelete"}})
    trial.release("typo", config=TYPO)
    trial.expect_no_gate_success()
    restart_old_container(trial)


@scenario(KUBESUP_WAYS)
def typo_without_check(trial: Trial) -> None:
    """Only the missing confirmation reveals the typo."""
    trial.install(replicas=1, reload={"check": None})
    expect_typo(trial)
    trial.expect(not trial.current(trial.original_pods[0]).restarts, "the program keeps running")


@scenario()
def typo_before_first_readiness(trial: Trial) -> None:
    start_unready = ["sh", "-c", 'touch /tmp/unready && exec nginx "$@"', "sh"]
    trial.configure(replicas=1, container={"command": start_unready}, reload={"check": None})
    trial.apply_rbac()
    trial.create_release()
    [pod] = trial.wait_until("the program runs", lambda: [pod for pod in trial.pods() if trial.request(pod).edit])
    trial.release("typo", config=TYPO)
    trial.expect_no_gate_success()
    trial.expect(not trial.current(pod).restarts, "the unready program keeps running")
    trial.file(pod, "/tmp/unready").unlink()
    trial.wait_until("the Pod is Ready", lambda: trial.current(pod).is_ready)
    trial.expect_no_gate_success()
    trial.expect(trial.request(pod).edit == "first" and not trial.current(pod).restarts, "the program keeps running")


@scenario()
def typo_with_unconfirmed_signal(trial: Trial) -> None:
    """The chart has no checksum, and kubesup cannot know that nginx has refused the reload."""
    trial.install(replicas=1, checksum=False, reload={"check": None, "reconfigure-confirm": None})
    trial.release_and_wait("typo", config=TYPO)
    trial.expect_gate(Gate.UNCONFIRMED)
    trial.expect_serving("first")
    trial.expect_same_containers()


@scenario()
def typo_in_watched_file(trial: Trial) -> None:
    """Like Traefik, the program watches its files and ignores an invalid one. A restart would lose its routes."""
    trial.install(PROMETHEUS_TARGETS, replicas=2)
    trial.release_and_wait("typo", config="- invalid: [")
    trial.expect_gate(Gate.UNCONFIRMED)
    trial.expect_serving("first")
    trial.expect_same_containers()


@scenario()
def typo_and_automatic_rollback(trial: Trial) -> None:
    """Helm records a typo as deployed, and returns to it when the next release fails."""
    trial.install(workload={"strategy": {"type": "Recreate"}})
    trial.begin_outage(because="Recreate deletes every Pod first")
    trial.release("typo", config=TYPO)
    trial.expect_no_gate_success()
    succeeded = trial.release("typo", "--atomic", f"--timeout={STALL_TIMEOUT}s", config=TYPO, container=MISSING_IMAGE)
    trial.expect(not succeeded, "helm upgrade --atomic fails")
    # With the checksum, the typo has its own template, which kubesup does not protect.
    if trial.way is Way.RELOAD_KUBESUP:
        trial.expect_serving("first")
    trial.expect_no_gate_success()


@scenario()
def typo_and_watched_bundle(trial: Trial) -> None:
    """A mount that `watch` lists stays with the kubelet, so a typo does not block a new CA bundle."""
    trial.install(bundle="old bundle", settings={"watch": "/etc/bundle"})
    expect_typo(trial)
    trial.release("typo", config=TYPO, bundle="new bundle")
    for pod in trial.old_pods():
        bundle = trial.file(pod, "/etc/bundle/ca.txt")
        trial.wait_until(f"{pod.name} has the new bundle", lambda: bundle.read_text() == "new bundle")
    trial.expect_no_gate_success()


@scenario()
def typo_and_managed_bundle(trial: Trial) -> None:
    """Without `watch`, the bundle waits for the fix of the typo."""
    trial.install(replicas=1, bundle="old bundle")
    expect_bad_edit(trial, "typo", config=TYPO, bundle="new bundle")
    if trial.way is Way.RELOAD_KUBESUP:
        status = trial.status(trial.pods()[0])
        trial.expect("app-bundle" in status, "the status names the ConfigMap that waits")
        trial.expect(re.search(r"\bwatch\b", status), "the status names the fix")


@scenario((Way.CHECKSUM_KUBESUP,))
def typo_with_false_confirmation(trial: Trial) -> None:
    """The reload request gets status 200 with any edit, so only the checksum reveals the typo.

    An annotation that kubesup does not know neither affects the checksum nor keeps a Pod from starting.
    """
    trial.install(replicas=2, settings={"reconfigure": "http://:8080/reload", "unknown-setting": "checksum/config"})
    trial.expect('"checksum/config":' in trial.kubectl("get", trial.workload, "--output=json"), "the checksum stays")
    expect_stall(trial, "typo", config=TYPO)
    replace_old_pod(trial)


@scenario(RELOAD_WAYS)
def typo_in_copied_file(trial: Trial) -> None:
    """The check reads the entrypoint's copy, so it accepts a typo. It must not reject the fix because of that copy."""
    command = ["sh", "-c", 'cat /etc/nginx/nginx.conf >/tmp/copy.conf && exec nginx -c /tmp/copy.conf "$@"', "sh"]
    trial.install(replicas=1, container={"command": command}, reload={"check": "nginx -t -c /tmp/copy.conf"})
    trial.release_and_wait("first", config=TYPO)
    trial.expect_gate(Gate.SUCCESS)
    pod = trial.pods()[0]
    trial.wait_until("the typo is in the ConfigMap's volume", lambda: pod.has_in_volume(TYPO))
    trial.begin_outage(because="the next container copies the typo")
    trial.kill_container(pod)
    trial.expect_start(pod, None, restarts=1)
    trial.roll_back(1, "first")
    trial.expect_serving("first")
    trial.expect_gate(Gate.SUCCESS)


# Releases with a wrong image

# nginx reads this file for each request. No checksum covers it.
SERVE_BUNDLE = "location /bundle { alias /etc/bundle/ca.txt; }"


def bundle_of(trial: Trial, pod: Pod) -> str | None:
    return trial.client.request(trial.current(pod).address, request=http_get("/bundle")).edit


def wait_for_new_bundle(trial: Trial) -> None:
    for pod in trial.old_pods():
        trial.wait_until(f"{pod.name} serves the new bundle", lambda: bundle_of(trial, pod) == "new")


def release_wrong_image(trial: Trial, edit: str = "first", **values: object) -> None:
    succeeded = trial.release(edit, "--wait", f"--timeout={STALL_TIMEOUT}s", container=MISSING_IMAGE, **values)
    trial.expect(not succeeded, "helm upgrade --wait fails")
    trial.wait_until("a Pod has the new template", lambda: trial.pods() != trial.old_pods())


def expect_hold_until_retry(trial: Trial) -> None:
    """Expects that kubesup holds the new bundle back after an undo, and names the command that delivers it."""
    trial.wait_until("only Pods of the old template remain", lambda: trial.pods() == trial.old_pods())
    trial.expect_gate(Gate.FAILED, mentions="rollout retry", seconds=30)
    trial.wait_until("an Event names the fix", lambda: "rollout retry" in trial.events(), seconds=30)
    for pod in trial.pods():
        trial.wait_until("the status names the fix", lambda: "rollout retry" in trial.status(pod), seconds=30)
        trial.expect(bundle_of(trial, pod) == "old", f"{pod.name} keeps the old bundle")
    trial.retry_rollout()
    wait_for_new_bundle(trial)
    trial.expect_gate(Gate.SUCCESS if trial.way.reloads else Gate.UNCONFIRMED)
    trial.expect_same_containers()


@scenario(CHECKSUM_WAYS)
def wrong_image_after_live_edit(trial: Trial) -> None:
    """A stalled release must not return a new container to the files from before an earlier edit."""
    trial.install(replicas=2, config=SERVE_BUNDLE, bundle="edit-old")
    trial.release_and_wait("first", bundle="edit-new")
    wait_for_new_bundle(trial)
    trial.observe(4 * STABILITY_WINDOW)
    trial.expect_gate(Gate.UNCONFIRMED)
    release_wrong_image(trial, bundle="edit-new")
    deleted, killed = trial.old_pods()
    replacement = trial.delete_pod(deleted)
    trial.expect_start(replacement, "first")
    trial.expect(bundle_of(trial, replacement) == "new", "a new Pod serves the new bundle")
    trial.begin_outage(because="a killed container refuses connections until it has left the Service")
    trial.kill_container(killed)
    trial.expect_start(killed, "first", restarts=1)
    trial.expect(bundle_of(trial, killed) == "new", "a restarted container serves the new bundle")


@scenario(KUBESUP_WAYS)
def wrong_image_and_external_edit(trial: Trial) -> None:
    """Another tool edits its ConfigMap during the stall, so `helm rollback` does not revert that edit."""
    trial.kubectl("create", "configmap", "app-bundle", "--from-literal=ca.txt=edit-old")
    trial.install(replicas=2, config=SERVE_BUNDLE, externalBundle=True)
    release_wrong_image(trial)
    trial.kubectl("patch", "configmap/app-bundle", '--patch={"data": {"ca.txt": "edit-new"}}')
    trial.expect_no_gate_success()
    trial.roll_back(1, "first")
    expect_hold_until_retry(trial)


@scenario(KUBESUP_WAYS)
def wrong_image_with_good_edit(trial: Trial) -> None:
    """The next release restores the image and keeps the edit, which kubesup cannot distinguish from an undo."""
    trial.install(replicas=2, config=SERVE_BUNDLE, bundle="edit-old")
    # With a checksum, an edit to the main file would give the second release a new template.
    edit = "good" if trial.way.reloads else "first"
    release_wrong_image(trial, edit, bundle="edit-new")
    trial.release_and_wait(edit, bundle="edit-new")
    expect_hold_until_retry(trial)


# Harmful edits


@scenario(ALL_WAYS, short=True)
def harmful_edit(trial: Trial) -> None:
    trial.install()
    if trial.way is Way.SIDECAR:
        trial.release_and_wait("harmful", config=HARMFUL)
        expect_complete_outage(trial)
        return
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "harmful", config=HARMFUL)


@scenario()
def harmful_edit_one_replica(trial: Trial) -> None:
    trial.install(replicas=1)
    allow_harmful_reload(trial, replicas=1)
    expect_bad_edit(trial, "harmful", config=HARMFUL)


@scenario()
def harmful_edit_statefulset(trial: Trial) -> None:
    trial.install(kind="StatefulSet")
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "harmful", config=HARMFUL)


@scenario()
def redirect_loop(trial: Trial) -> None:
    """The kubelet follows a redirect, so its probe fails, although the status 301 alone would pass."""
    trial.install()
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "loop", config="return 301 $request_uri;")


@scenario()
def broken_liveness_probe(trial: Trial) -> None:
    """The Pod stays Ready with the edit, and the kubelet kills it only after the stability window."""
    timing = {"periodSeconds": 4, "timeoutSeconds": 4, "failureThreshold": 5}
    probe = {"httpGet": {"path": "/live", "port": "main"}, **timing}
    trial.install(container={"startupProbe": probe, "livenessProbe": probe})
    trial.check_at_gate(http_get("/live"))
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "harmful", config="location /live { return 404; }")


@scenario(short=True)
def broken_sidecar_probe(trial: Trial) -> None:
    """kubesup has no copy of a sidecar's probe, so only the kubelet detects the harm."""
    sidecar = {
        "name": "sidecar",
        "command": ["sh", "-c", "trap exit QUIT; sleep 1d & wait"],
        "readinessProbe": {"httpGet": {"path": "/sidecar", "port": 8080}, "periodSeconds": 3, "timeoutSeconds": 5},
    }
    trial.install(sidecars=[sidecar], reload={"reconfigure": "exec:nginx -s reload"})
    trial.check_at_gate(http_get("/sidecar"))
    expect_bad_edit(trial, "harmful", config="location /sidecar { return 404; }")


@scenario()
def healthy_pod_deleted_during_canary(trial: Trial) -> None:
    """With two replicas, the replacement of the healthy Pod is the only Pod that can work."""
    trial.install(replicas=2)
    trial.release("harmful", config=HARMFUL)

    def has_edit(pod: Pod) -> bool:
        return trial.request(pod).is_rejection

    [harmed, *_] = trial.wait_until("a Pod has the edit", lambda: list(filter(has_edit, trial.pods())))
    if trial.way is Way.RELOAD_KUBESUP:
        trial.allow_errors(20, because="only the canary is in the Service until the replacement is Ready")
    replacement = trial.delete_pod(next(pod for pod in trial.old_pods() if pod.uid != harmed.uid))
    expect_protected_start(trial, replacement)
    trial.expect_no_gate_success()
    trial.expect_service("first")


@scenario()
def check_exceeds_memory_limit(trial: Trial) -> None:
    """nginx uses about two thirds of the limit, and `nginx -t` needs as much again."""
    ballast = f"set $ballast {'x' * 4000};\n" * 25
    trial.install(
        replicas=2,
        files={"ballast.conf": ballast},
        httpConfig=f"server {{ listen 8081; {'include /etc/nginx/ballast.conf; ' * 400} }}",
        container={"resources": {"limits": {"memory": "64Mi"}}},
    )
    if trial.way is Way.RELOAD_KUBESUP:
        trial.allow_errors(10, because="the kernel can kill the canary's program instead of the check")
        expect_bad_edit(trial, "good", mentions="memory limit|64 ?Mi")
    else:
        expect_rolling_update(trial, "good")


# Edits that need a restart


def expect_refused_reload(trial: Trial, error: str, **values: object) -> None:
    """Releases an edit with which the program starts, but which it refuses with an error on a reload."""
    if trial.way is Way.SIDECAR:
        expect_unreported_error(trial, "good", error, **values)
        return
    if trial.way is not Way.RELOAD_KUBESUP:
        expect_rolling_update(trial, "good", **values)
        return
    expect_bad_edit(trial, "good", mentions="restart|template", **values)
    trial.expect_same_containers()
    trial.expect(len(trial.pods_that_logged(error)) == 1, "only one Pod refuses the edit")
    trial.kubectl("rollout", "restart", trial.workload)
    trial.expect_serving("good")
    trial.expect_gate(Gate.SUCCESS)


@scenario(ALL_WAYS, short=True)
def refused_reload(trial: Trial) -> None:
    zone = "limit_req_zone {} zone=clients:1m rate=100r/s;"
    trial.install(httpConfig=zone.format("$binary_remote_addr"))
    expect_refused_reload(trial, "while previously it used", httpConfig=zone.format("$server_name"))


@scenario()
def refused_reload_nats(trial: Trial) -> None:
    trial.install(NATS, config="max_subscriptions: 100")
    expect_refused_reload(trial, "config reload not supported", config="max_subscriptions: 200")


@scenario()
def restart_with_post_start_hook(trial: Trial) -> None:
    """`reconfigure: restart` needs a checksum. Only a new container runs the hook that adds the user."""
    trial.install(REDIS, checksum=True)
    expect_rolling_update(trial, "good")


@scenario(KUBESUP_WAYS)
def restart_with_harmful_edit(trial: Trial) -> None:
    trial.install(replicas=1, checksum=True, reload={"reconfigure": "restart", "reconfigure-confirm": None})
    if trial.way is Way.RELOAD_KUBESUP:
        trial.expect("checksum" in trial.warnings, "Helm warns about the checksum")
    expect_stall(trial, "harmful", config=HARMFUL)


# Configuration that kubesup cannot update


def expect_pod_replacement(trial: Trial, **values: object) -> None:
    trial.configure(replicas=1, **values)
    trial.apply_rbac()
    trial.create_release()
    trial.start_load()
    trial.release_and_wait("good")
    # The gate may have no ConfigMap to wait for.
    trial.run_gate()
    trial.expect_serving("good")
    trial.expect(not trial.old_pods(), "the Pod is replaced")


@scenario(CHECKSUM_WAYS)
def files_in_secret(trial: Trial) -> None:
    expect_pod_replacement(trial, delivery="secret")


@scenario(CHECKSUM_WAYS)
def files_in_projected_volume(trial: Trial) -> None:
    expect_pod_replacement(trial, delivery="projected")


@scenario(CHECKSUM_WAYS)
def files_in_sub_path(trial: Trial) -> None:
    expect_pod_replacement(trial, delivery="subPath")


@scenario(CHECKSUM_WAYS)
def files_from_init_container(trial: Trial) -> None:
    expect_pod_replacement(trial, delivery="initContainer")


@scenario(CHECKSUM_WAYS)
def setting_in_variable(trial: Trial) -> None:
    """The container mounts the ConfigMap as a directory, but takes the edit from a variable."""
    container = {
        "env": [{"name": "EDIT", "valueFrom": {"configMapKeyRef": {"name": "app", "key": "edit"}}}],
        "command": ["sh", "-c", 'echo "set \\$edit $EDIT;" >/tmp/edit.conf && exec nginx "$@"', "sh"],
    }
    files = {"edit": "{{ .Values.edit }}"}
    expect_pod_replacement(trial, container=container, files=files, config="include /tmp/edit.conf;")


# Secrets


def credential(value: str, key: str = "credential") -> dict:
    """Returns the values for a Secret that nginx needs to start. With a wrong credential, every request fails."""
    return {
        "secret": {"key": key, "content": f"set $credential {value};" if value else "# empty"},
        "config": f"include /etc/secret/{key}; if ($credential != right) {{ return 401; }}",
    }


def wait_for_secret(trial: Trial, text: str) -> None:
    for pod in trial.old_pods():
        trial.wait_until(f"{pod.name} has the Secret", lambda: pod.has_in_volume(text))


@scenario()
def wrong_secret_with_checksum(trial: Trial) -> None:
    """The Secret's checksum stalls the update, so no old Pod may load the Secret."""
    trial.install(secretChecksum=True, **credential("right"))
    expect_stall(trial, "first", **credential("wrong"))
    wait_for_secret(trial, "wrong")
    trial.observe(3 * STABILITY_WINDOW)
    trial.expect(all(trial.request(pod).edit for pod in trial.old_pods()), "no old Pod loads the Secret")


@scenario(ALL_WAYS)
def wrong_secret(trial: Trial) -> None:
    """A Secret is never rolled back, so it must stop at one Pod, even after the timeout of the rollout."""
    trial.install(**credential("right"))
    allow_harmful_reload(trial)
    trial.release("first", **credential("wrong"))
    wait_for_secret(trial, "wrong")
    if trial.way is Way.SIDECAR:
        expect_complete_outage(trial)
        return
    if trial.way is Way.RELOAD_KUBESUP:
        trial.wait_until("a Pod loads the Secret", trial.disrupted_pods)
        trial.observe(ROLLOUT_TIMEOUT)
    trial.run_gate()
    trial.expect(len(trial.disrupted_pods()) <= 1, "at most one Pod is disrupted")
    trial.expect_service("first")


@scenario()
def empty_secret_with_restart(trial: Trial) -> None:
    """The program cannot start with the Secret, so no timeout may stop a running program."""
    reload = {"reconfigure": "restart", "reconfigure-confirm": None, "check": None}
    trial.install(checksum=True, reload=reload, **credential("right"))
    trial.release("first", **credential(""))
    wait_for_secret(trial, "empty")
    if trial.way is Way.RELOAD_KUBESUP:
        trial.observe(ROLLOUT_TIMEOUT + STABILITY_WINDOW)
    trial.run_gate()
    trial.expect_serving("first")
    trial.expect_same_containers()


@scenario()
def edit_needs_new_secret_key(trial: Trial) -> None:
    """The edit arrives before the kubelet has written the Secret of the same release."""
    trial.install(**credential("right"))
    trial.release_and_wait("good", sync=False, **credential("right", key="renamed"))
    trial.run_gate()
    trial.sync_volumes()
    trial.expect_serving("good")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "good")


# Invalid input


def expect_edit_to_wait(trial: Trial, edit: str, cause: str, **values: object) -> None:
    """Releases an edit while the canary is unavailable. The gate and the status must match the pattern `cause`."""
    trial.release_and_wait(edit, **values)
    trial.expect_gate(Gate.FAILED, Gate.CANNOT_QUERY, mentions=cause)
    pod = trial.pods()[0]
    trial.wait_until(f'the status mentions "{cause}"', lambda: re.search(cause, trial.status(pod)), seconds=30)
    for pod in trial.pods():
        trial.wait_until(f"the edit is in the volume of {pod.name}", lambda: pod.has_in_volume(f"$edit {edit};"))
    trial.observe(2 * STABILITY_WINDOW)
    trial.expect(not trial.pods_that_served(edit) and not trial.disrupted_pods(), "no Pod loads the edit")


def expect_plain_update(trial: Trial) -> None:
    """Releases a good edit while the canary is unavailable, so the gate can have any result."""
    trial.release_and_wait("good")
    trial.run_gate()
    trial.expect_serving("good")


@scenario(KUBESUP_WAYS, short=True)
def missing_role(trial: Trial) -> None:
    """The edit completes without a restart when the Role appears."""
    trial.configure()
    trial.apply_rbac()
    trial.kubectl("delete", "roles", "--all")
    trial.create_release()
    trial.start_load()
    if trial.way is not Way.RELOAD_KUBESUP:
        expect_plain_update(trial)
        return
    expect_edit_to_wait(trial, "good", cause="Role|rbac|permission")
    trial.apply_rbac()
    trial.expect_serving("good")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_same_containers()


@scenario(KUBESUP_WAYS)
def no_token(trial: Trial) -> None:
    """The canary is impossible, so only the checksum protects the Pods."""
    trial.configure(checksum=True, pod={"automountServiceAccountToken": False})
    trial.apply_rbac()
    trial.create_release()
    trial.expect(re.search("(?i)token", trial.warnings), "Helm warns about the token")
    trial.start_load()
    expect_stall(trial, "harmful", config=HARMFUL)
    expect_plain_update(trial)


@scenario(KUBESUP_WAYS)
def unreachable_api_server(trial: Trial) -> None:
    closed_port = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"}
    trial.configure(container={"env": [{"name": name, "value": value} for name, value in closed_port.items()]})
    trial.apply_rbac()
    trial.create_release()
    trial.start_load()
    if trial.way is Way.RELOAD_KUBESUP:
        expect_edit_to_wait(trial, "harmful", cause="API server", config=HARMFUL)
    else:
        expect_stall(trial, "harmful", config=HARMFUL)
        expect_plain_update(trial)


@scenario(KUBESUP_WAYS)
def damaged_state(trial: Trial) -> None:
    trial.install()
    trial.kubectl("annotate", "--overwrite", STATE, "kubesup.dev/rollout-state={damaged")
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "first")
    if trial.way is Way.RELOAD_KUBESUP:
        expect_edit_to_wait(trial, "good", cause="invalid")
    else:
        expect_plain_update(trial)


@scenario(KUBESUP_WAYS)
def confirmation_never_arrives(trial: Trial) -> None:
    trial.install(reload={"reconfigure-confirm": "output:never printed"})
    if trial.way is Way.RELOAD_KUBESUP:
        expect_bad_edit(trial, "good", mentions="never printed")
        trial.expect_same_containers()
    else:
        expect_rolling_update(trial, "good")
