"""The situations in which a chart that runs kubesup must be at least as safe as the plain chart.

Each function runs once for each of its ways. The first release has the edit "first", and by default it has three
replicas of nginx in a Deployment. These conditions apply to every scenario:

- kubesup fails no more requests than the checksum, unless the scenario calls `allow_errors`.
- A reload by kubesup fails no more requests than a reload by the sidecar.
- Whenever the gate succeeds, every Pod responds with the latest edit.
- No program restarts inside its container, unless the scenario calls `allow_program_restarts`.
"""

import itertools
import re

from node import Pod
from programs import FILES, HAPROXY, NATS, PROMETHEUS, PROMETHEUS_TARGETS, REDIS, http_get
from trial import (
    ALL_WAYS,
    KUBESUP_ONLY,
    RELOAD_WAYS,
    ROLLOUT_TIMEOUT,
    SHORT_SETTINGS,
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
DEFAULT_TIMING = dict.fromkeys(SHORT_SETTINGS)
RESTART = {"reconfigure": "restart", "reconfigure-confirm": None}
LIVE = {"httpGet": {"path": "/live", "port": "main"}, "periodSeconds": 4, "timeoutSeconds": 4, "failureThreshold": 5}
OWN_PROBES = {"startupProbe": LIVE, "livenessProbe": LIVE}
STATE = "configmap/kubesup.app.default.rollout"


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
    if trial.way is Way.CHECKSUM:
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
        return pod.template != old_template and trial.is_broken(pod)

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
    if trial.way is not Way.KUBESUP:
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
    if trial.way is Way.KUBESUP:
        trial.allow_errors(DETECTION_TIMEOUT / replicas, because="a harmful reload fails one Pod until it is detected")


def expect_protected_start(trial: Trial, pod: Pod, restarts: int = 0) -> None:
    """Expects that a new container serves the first edit despite a bad ConfigMap. Without kubesup, it fails."""
    trial.expect_start(pod, "first" if trial.way is Way.KUBESUP else None, restarts)


def replace_old_pod(trial: Trial) -> None:
    is_only_pod = len(trial.original_pods) == 1
    if is_only_pod:
        trial.begin_outage(because="the only working Pod is deleted")
    expect_protected_start(trial, trial.delete_pod(trial.old_pods()[0]))
    if trial.way is Way.KUBESUP or not is_only_pod:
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
    trial.install(settings={**DEFAULT_TIMING, "restart-if-changed": "settings: lock_file"})
    expect_good_edit(trial)
    if trial.way is Way.KUBESUP:
        trial.expect_valid_manifests()


@scenario(short=True)
def good_edit_and_helm_rollback(trial: Trial) -> None:
    trial.install(replicas=1)
    expect_good_edit(trial)
    trial.roll_back(1, "first")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("first")
    if trial.way is Way.KUBESUP:
        trial.expect_same_containers()


@scenario()
def good_edit_statefulset(trial: Trial) -> None:
    trial.install(kind="StatefulSet")
    expect_good_edit(trial)


def expect_unedited_old_pods(trial: Trial) -> None:
    for pod in trial.original_pods:
        trial.expect(trial.edits_served_by(pod) == {"first"}, f"{pod.name} keeps the first edit")


@scenario()
def good_edit_with_new_template(trial: Trial) -> None:
    """The edit may need the new image, so the old Pods must not load it."""
    trial.install()
    expect_rolling_update(trial, "good", podLabels=NEW_TEMPLATE)
    expect_unedited_old_pods(trial)


@scenario(KUBESUP_ONLY)
def new_template_with_env_secret(trial: Trial) -> None:
    """Only the name of the Secret in `envFrom` changes, and the edit may need that Secret."""
    for name in ("database-1", "database-2"):
        trial.kubectl("create", "secret", "generic", name, f"--from-literal=DATABASE={name}")
    trial.install(container={"envFrom": [{"secretRef": {"name": "database-1"}}]})
    expect_rolling_update(trial, "good", container={"envFrom": [{"secretRef": {"name": "database-2"}}]})
    expect_unedited_old_pods(trial)


@scenario(KUBESUP_ONLY)
def new_template_statefulset(trial: Trial) -> None:
    trial.install(kind="StatefulSet")
    expect_rolling_update(trial, "good", podLabels=NEW_TEMPLATE)
    expect_unedited_old_pods(trial)


@scenario(KUBESUP_ONLY)
def new_template_daemonset(trial: Trial) -> None:
    """The only node has both Pods for 10 s, which would be enough for the old Pod to load the edit."""
    surge = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    trial.install(kind="DaemonSet", replicas=1, workload={"updateStrategy": surge})
    trial.release("good", container={"readinessProbe": {"initialDelaySeconds": 10}})
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("good")
    trial.expect(not trial.old_pods(), "the Pod is replaced")
    expect_unedited_old_pods(trial)


@scenario(KUBESUP_ONLY)
def new_template_on_delete(trial: Trial) -> None:
    """An edit alone completes in place. An edit with a new template waits until the Pods are deleted."""
    trial.install(kind="StatefulSet", workload={"updateStrategy": {"type": "OnDelete"}})
    expect_good_edit(trial)
    trial.release("next", podLabels=NEW_TEMPLATE)
    trial.expect_gate(Gate.WAITING, seconds=STALL_TIMEOUT + 2 * STABILITY_WINDOW)
    for count, pod in enumerate(trial.original_pods, start=1):
        trial.kubectl("delete", "pod", pod.name)
        trial.wait_until(f"{pod.name} is replaced", lambda: len(trial.pods_that_served("next")) == count)
        trial.wait_until("every Pod is Ready", lambda: all(each.is_ready for each in trial.pods()))
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("next")
    for pod in trial.original_pods:
        trial.expect("next" not in trial.edits_served_by(pod), f"{pod.name} does not load the edit of the release")


@scenario()
def rolling_update_duration(trial: Trial) -> None:
    """A new Pod becomes Ready without waiting for a stability window."""
    trial.install(replicas=1, settings=DEFAULT_TIMING)
    if trial.way is Way.KUBESUP:
        trial.compare_release_time(25, because="the machine's load varies, while one stability window would add 30 s")
    expect_rolling_update(trial, "good", podLabels=NEW_TEMPLATE)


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
        if trial.way is Way.KUBESUP:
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
    if trial.way is not Way.KUBESUP:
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
    reload = "exec:sh -c 'touch /tmp/unready; kill -HUP $(cat /tmp/nginx.pid); sleep 1; rm /tmp/unready'"
    probe = {"periodSeconds": 4, "failureThreshold": 1}
    trial.install(container={"readinessProbe": probe}, settings={"reconfigure": reload})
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
    if trial.way is Way.KUBESUP:
        trial.expect(len(trial.pods_that_served(*superseded)) == 1, "only one Pod serves the superseded edits")


@scenario()
def tolerated_probe_failure(trial: Trial) -> None:
    """The health check takes the period and the threshold of the chart's probe, and tolerates the same failure."""
    if trial.way is Way.KUBESUP:
        trial.install(settings={"health-check-interval": "5s", "health-check-threshold": "5"})
        # The check runs more often during the stability window, so the threshold tolerates only a shorter failure.
        trial.wait_until(
            "every Pod has passed its stability window",
            lambda: all(re.search(r"(?m)^stable +revision", trial.status(pod)) for pod in trial.pods()),
        )
    else:
        trial.install(container={"readinessProbe": {"periodSeconds": 5, "failureThreshold": 5}})
    for pod in trial.pods():
        trial.file(pod, "/tmp/unready").touch()
    trial.observe(12)
    trial.expect(all(pod.is_ready for pod in trial.pods()), "the Pods stay Ready")
    for pod in trial.pods():
        trial.file(pod, "/tmp/unready").unlink()
    trial.expect_serving("first")


@scenario(KUBESUP_ONLY)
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
    trial.wait_until("the new Pod fails", lambda: any(map(trial.is_broken, trial.pods())))
    trial.kubectl("rollout", "undo", trial.workload)
    trial.wait_until(
        "only a Pod of the old template remains", lambda: trial.pods() and trial.pods() == trial.old_pods()
    )
    if trial.way is Way.KUBESUP:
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


@scenario(KUBESUP_ONLY)
def typo_without_check(trial: Trial) -> None:
    """Only the missing confirmation reveals the typo."""
    trial.install(replicas=1, settings={"check": None})
    expect_typo(trial)
    trial.expect(not trial.current(trial.original_pods[0]).restarts, "the program keeps running")


@scenario()
def typo_before_first_readiness(trial: Trial) -> None:
    start_unready = ["sh", "-c", 'touch /tmp/unready && exec nginx "$@"', "sh"]
    trial.configure(replicas=1, container={"command": start_unready}, settings={"check": None})
    trial.apply_rbac()
    trial.create_release()
    [pod] = trial.wait_until("the program runs", lambda: [pod for pod in trial.pods() if trial.request(pod).edit])
    trial.release("typo", config=TYPO)
    trial.expect_no_gate_success()
    trial.expect(
        not trial.current(pod).restarts and not trial.program_has_exited(pod), "the unready program keeps running"
    )
    trial.file(pod, "/tmp/unready").unlink()
    trial.wait_until("the Pod is Ready", lambda: trial.current(pod).is_ready)
    trial.expect_no_gate_success()
    trial.expect(trial.request(pod).edit == "first" and not trial.current(pod).restarts, "the program keeps running")


@scenario()
def typo_with_unconfirmed_signal(trial: Trial) -> None:
    """The chart has no checksum, and kubesup cannot know that nginx has refused the reload."""
    trial.install(replicas=1, checksum=False, settings={"check": None, "reconfigure-confirm": None})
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
    if trial.way is Way.KUBESUP:
        trial.expect_serving("first")
    trial.expect_no_gate_success()


@scenario()
def typo_and_watched_bundle(trial: Trial) -> None:
    """A mount that `watch` lists stays with the kubelet, so a typo does not block a new CA bundle."""
    trial.install(bundle="old bundle", settings={"files": "app", "watch": "/etc/bundle"})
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
    expect_bad_edit(trial, "typo", mentions="app-bundle", config=TYPO, bundle="new bundle")
    if trial.way is Way.KUBESUP:
        bundle = trial.file(trial.pods()[0], f"{FILES}/ca.txt")
        trial.expect(bundle.read_text() == "old bundle", "the bundle waits")
        expect_good_edit(trial, "fixed", bundle="new bundle")
        trial.expect(bundle.read_text() == "new bundle", "the fix delivers the bundle")


@scenario(RELOAD_WAYS)
def typo_in_copied_file(trial: Trial) -> None:
    """The check reads the entrypoint's copy, so it accepts a typo. It must not reject the fix because of that copy."""
    # The last argument is the path of the file.
    command = ["sh", "-c", 'cat "$4" >/tmp/copy.conf && exec nginx "$@" -c /tmp/copy.conf', "sh"]
    trial.install(replicas=1, container={"command": command}, settings={"check": "nginx -t -c /tmp/copy.conf"})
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
SERVE_BUNDLE = "location /bundle { alias {{ .Values.paths.bundle }}/ca.txt; }"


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
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_same_containers()


@scenario()
def wrong_image_after_live_edit(trial: Trial) -> None:
    """A stalled release must not return a new container to the files from before an earlier edit."""
    trial.install(replicas=2, config=SERVE_BUNDLE, bundle="edit-old")
    trial.release_and_wait("first", bundle="edit-new")
    wait_for_new_bundle(trial)
    trial.expect_gate(Gate.SUCCESS)
    release_wrong_image(trial, bundle="edit-new")
    deleted, killed = trial.old_pods()
    replacement = trial.delete_pod(deleted)
    trial.expect_start(replacement, "first")
    trial.expect(bundle_of(trial, replacement) == "new", "a new Pod serves the new bundle")
    trial.begin_outage(because="a killed container refuses connections until it has left the Service")
    trial.kill_container(killed)
    trial.expect_start(killed, "first", restarts=1)
    trial.expect(bundle_of(trial, killed) == "new", "a restarted container serves the new bundle")


@scenario(KUBESUP_ONLY)
def wrong_image_and_external_edit(trial: Trial) -> None:
    """Another tool edits its ConfigMap during the stall, so `helm rollback` does not revert that edit."""
    trial.kubectl("create", "configmap", "app-bundle", "--from-literal=ca.txt=edit-old")
    trial.install(replicas=2, config=SERVE_BUNDLE, externalBundle=True)
    release_wrong_image(trial)
    trial.kubectl("patch", "configmap/app-bundle", '--patch={"data": {"ca.txt": "edit-new"}}')
    trial.expect_no_gate_success()
    trial.roll_back(1, "first")
    expect_hold_until_retry(trial)


@scenario(KUBESUP_ONLY)
def wrong_image_with_good_edit(trial: Trial) -> None:
    """The next release restores the image and keeps the edit, which kubesup cannot distinguish from an undo."""
    trial.install(replicas=2, config=SERVE_BUNDLE, bundle="edit-old")
    release_wrong_image(trial, "good", bundle="edit-new")
    trial.release_and_wait("good", bundle="edit-new")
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
    """The kubelet and the health check follow a redirect, so they fail, although the status 301 alone would pass."""
    trial.install()
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "loop", config="return 301 $request_uri;")


@scenario()
def broken_liveness_probe(trial: Trial) -> None:
    """The edit breaks only the path of the chart's liveness probe, which the health check also tests."""
    trial.install(container=OWN_PROBES, settings={"health-check": "http://:8080/live"})
    trial.check_at_gate(http_get("/live"))
    allow_harmful_reload(trial)
    expect_bad_edit(trial, "harmful", config="location /live { return 404; }")


@scenario(short=True)
def broken_sidecar_probe(trial: Trial) -> None:
    """The health check passes, so only the kubelet's probe of another container detects the harm."""
    sidecar = {
        "name": "sidecar",
        "command": ["sh", "-c", "trap exit QUIT; sleep 1d & wait"],
        "readinessProbe": {"httpGet": {"path": "/sidecar", "port": 8080}, "periodSeconds": 3, "timeoutSeconds": 5},
    }
    trial.install(sidecars=[sidecar], settings={"reconfigure": f"exec:nginx -s reload -c {FILES}/nginx.conf"})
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
    if trial.way is Way.KUBESUP:
        trial.allow_errors(20, because="only the canary is in the Service until the replacement is Ready")
    replacement = trial.delete_pod(next(pod for pod in trial.old_pods() if pod.uid != harmed.uid))
    expect_protected_start(trial, replacement)
    trial.expect_no_gate_success()
    trial.expect_service("first")


@scenario()
def check_exceeds_memory_limit(trial: Trial) -> None:
    """nginx needs more than the limit to read the edit."""
    ballast = f"set $ballast {'x' * 4000};\n" * 25
    trial.install(replicas=2, files={"ballast.conf": ballast}, container={"resources": {"limits": {"memory": "64Mi"}}})
    if trial.way is Way.KUBESUP:
        trial.allow_errors(10, because="with cgroup v2, the kernel kills the canary's program together with the check")
    server = f"server {{ listen 8081; {'include ballast.conf; ' * 1000} }}"
    expect_bad_edit(trial, "large", mentions="memory limit|64 ?Mi", httpConfig=server)


# Edits that need a restart


def expect_refused_reload(trial: Trial, error: str, **values: object) -> None:
    """Releases an edit with which the program starts, but which it refuses with an error on a reload."""
    if trial.way is Way.SIDECAR:
        expect_unreported_error(trial, "good", error, **values)
        return
    if trial.way is not Way.KUBESUP:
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
def good_edit_with_restart(trial: Trial) -> None:
    """Redis cannot reload its file, so kubesup drains each Pod and restarts the program."""
    trial.install(REDIS)
    if trial.way is Way.KUBESUP:
        trial.allow_program_restarts(3)
    expect_good_edit(trial)
    if trial.way is Way.KUBESUP:
        trial.expect(trial.pods_that_logged("ready to exit, bye bye") == trial.pods(), "Redis shuts down gracefully")


@scenario(KUBESUP_ONLY)
def restart_with_harmful_edit(trial: Trial) -> None:
    """The canary restarts for the edit and for the rollback, and stays out of the Service in between."""
    trial.install(replicas=2, settings=RESTART)
    trial.allow_program_restarts(2)
    expect_bad_edit(trial, "harmful", config=HARMFUL)


@scenario(KUBESUP_ONLY)
def restart_with_own_probes(trial: Trial) -> None:
    """A quick restart passes the chart's liveness probe. With a harmful edit, the kubelet stops the canary first."""
    trial.install(replicas=2, container=OWN_PROBES, settings=RESTART | {"rollout-timeout": None})
    trial.allow_program_restarts(4)
    expect_good_edit(trial)
    trial.release_and_wait("harmful", config=HARMFUL)
    trial.expect_gate(Gate.FAILED)
    trial.expect_serving("good")


def install_slow_program(trial: Trial, liveness: dict) -> None:
    container = {
        "command": ["sh", "-c", 'sleep 15 && exec nginx "$@"', "sh"],
        "startupProbe": LIVE | {"failureThreshold": 30},
        "livenessProbe": LIVE | {"failureThreshold": 2} | liveness,
        "lifecycle": {"preStop": {"sleep": {"seconds": 1}}},
    }
    trial.install(replicas=2, container=container, settings=RESTART | {"rollout-timeout": None})
    trial.allow_program_restarts(2)


@scenario(KUBESUP_ONLY)
def slow_restart_with_own_probes(trial: Trial) -> None:
    """The startup probe does not cover a planned restart, so `kubesup probe` makes the request, as the guide says."""
    command = ["/kubesup/kubesup", "probe", "--timeout", "4s", "http://pod-ip:8080/live"]
    install_slow_program(trial, {"httpGet": None, "exec": {"command": command}, "timeoutSeconds": 8})
    expect_good_edit(trial)


@scenario(KUBESUP_ONLY)
def restart_outlasts_liveness_probe(trial: Trial) -> None:
    """The kubelet stops the canary before its program has started. The good edit fails, but no request does."""
    install_slow_program(trial, {})
    expect_bad_edit(trial, "good", mentions="the container exited")


@scenario(KUBESUP_ONLY)
def only_liveness_probe_broken(trial: Trial) -> None:
    """The health check has the readiness probe's path and passes, so only the kubelet detects the harm."""
    trial.install(container=OWN_PROBES)
    trial.check_at_gate(http_get("/live"))
    expect_bad_edit(trial, "harmful", config="location /live { return 404; }")


# Secrets


def credential(value: str, key: str = "credential") -> dict:
    """Returns the values for a Secret that nginx needs to start. With a wrong credential, every request fails."""
    return {
        "secret": [{"key": key, "content": f"set $credential {value};" if value else "# empty"}],
        "config": "include {{ .Values.paths.secret }}/" + key + "; if ($credential != right) { return 401; }",
    }


def wait_for_secret(trial: Trial, text: str) -> None:
    for pod in trial.old_pods():
        trial.wait_until(f"{pod.name} has the Secret", lambda: pod.has_in_volume(text))


@scenario()
def files_in_secret(trial: Trial) -> None:
    trial.install(filesInSecret=True)
    trial.release_and_wait("good")
    trial.expect_gate(Gate.SUCCESS)
    trial.expect_serving("good")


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
    if trial.way is Way.KUBESUP:
        trial.wait_until("a Pod loads the Secret", trial.disrupted_pods)
        trial.observe(ROLLOUT_TIMEOUT)
    trial.expect_no_gate_success()
    trial.expect(len(trial.disrupted_pods()) <= 1, "at most one Pod is disrupted")
    trial.expect_service("first")


@scenario()
def empty_secret_with_restart(trial: Trial) -> None:
    """The program cannot start with the Secret. The check rejects it, so no timeout may stop a running program."""
    trial.install(settings=RESTART, **credential("right"))
    trial.release("first", **credential(""))
    wait_for_secret(trial, "empty")
    if trial.way is Way.KUBESUP:
        trial.observe(ROLLOUT_TIMEOUT + STABILITY_WINDOW)
    trial.expect_gate(Gate.FAILED, mentions="(?i)secret")
    trial.expect_serving("first")
    trial.expect_same_containers()


@scenario(KUBESUP_ONLY)
def empty_secret_without_check(trial: Trial) -> None:
    """The Secret stops the first program that restarts for it. No timeout may stop a second program."""
    trial.install(settings={**RESTART, "check": None}, **credential("right"))
    trial.allow_program_restarts(1)
    trial.release("first", **credential(""))
    trial.wait_until("a Pod loads the Secret", trial.disrupted_pods)
    trial.observe(ROLLOUT_TIMEOUT + STABILITY_WINDOW)
    trial.expect_no_gate_success()
    trial.expect(len(trial.disrupted_pods()) == 1, "only one Pod is disrupted")
    trial.expect_service("first")


@scenario(short=True)
def edit_needs_new_secret_key(trial: Trial) -> None:
    """A release adds a key and an edit that reads it. The first gate must succeed, without the kubelet's volumes."""
    old, new = credential("right"), credential("right", key="added")
    trial.install(**old)
    expect_good_edit(trial, sync=False, secret=old["secret"] + new["secret"], config=new["config"])
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "good")


@scenario()
def edit_needs_renamed_secret_key(trial: Trial) -> None:
    """The edit and the Secret are valid only together. Helm applies a Secret first, and two releases fix that order."""
    renamed = credential("right", key="renamed")
    trial.install(**credential("right"))
    trial.release_and_wait("first", secret=renamed["secret"])
    if trial.way is Way.KUBESUP:
        trial.wait_until("every Pod rejects the Secret", lambda: trial.pods_that_logged("rejected") == trial.pods())
    expect_good_edit(trial, **renamed)
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "good")


# Invalid input


def wait_for_status(trial: Trial, pod: Pod, cause: str) -> None:
    trial.wait_until(f"{pod.name} runs", lambda: trial.current(pod).container_id)
    trial.wait_until(f'the status mentions "{cause}"', lambda: re.search(cause, trial.status(pod)), seconds=30)


@scenario(KUBESUP_ONLY, short=True)
def missing_role(trial: Trial) -> None:
    """kubesup cannot read the files, so the program waits. It starts in the same container when the Role appears."""
    trial.configure()
    trial.apply_rbac()
    trial.kubectl("delete", "roles", "--all")
    trial.create_release()
    [pod, *_] = trial.wait_until("a Pod exists", trial.pods)
    wait_for_status(trial, pod, "Role|rbac|permission")
    trial.expect(not any(map(trial.was_ready, trial.pods())), "no Pod becomes Ready")
    trial.apply_rbac()
    trial.start_load()
    expect_good_edit(trial)
    trial.expect(not any(pod.restarts for pod in trial.pods()), "no container restarts")


def expect_stall_without_access(trial: Trial, cause: str, **values: object) -> None:
    """Releases a harmful edit with a Pod template in which kubesup cannot read it. The next release fixes both."""
    trial.install()
    trial.release("harmful", config=HARMFUL, **values)
    old = {pod.uid for pod in trial.original_pods}

    def started_pods() -> list[Pod]:
        return [pod for pod in trial.pods() if pod.uid not in old and (pod.container_id or pod.restarts)]

    [pod] = trial.wait_until("a Pod of the new template starts", started_pods)
    trial.wait_until(f'its log mentions "{cause}"', lambda: cause in trial.kubectl("logs", pod.name), seconds=30)
    trial.expect_no_gate_success()
    trial.expect(not trial.was_ready(pod), f"{pod.name} does not become Ready")
    trial.expect(not trial.disrupted_pods(), "no Pod loads the edit")
    expect_rolling_update(trial, "good", podLabels=NEW_TEMPLATE)


@scenario(KUBESUP_ONLY)
def no_token(trial: Trial) -> None:
    expect_stall_without_access(trial, "token", pod={"automountServiceAccountToken": False})


@scenario(KUBESUP_ONLY)
def unreachable_api_server(trial: Trial) -> None:
    closed_port = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "1"}
    variables = [{"name": name, "value": value} for name, value in closed_port.items()]
    expect_stall_without_access(trial, "API server", container={"env": variables})


@scenario(KUBESUP_ONLY)
def damaged_state(trial: Trial) -> None:
    trial.install()
    trial.kubectl("annotate", "--overwrite", STATE, "kubesup.dev/rollout-state={damaged")
    trial.expect_start(trial.delete_pod(trial.pods()[0]), "first")
    trial.release_and_wait("good")
    trial.expect_gate(Gate.FAILED, Gate.CANNOT_QUERY, mentions="invalid")
    wait_for_status(trial, trial.pods()[0], "invalid")
    trial.observe(3 * STABILITY_WINDOW)
    trial.expect(not trial.pods_that_served("good") and not trial.disrupted_pods(), "no Pod loads the edit")


@scenario(KUBESUP_ONLY)
def confirmation_never_arrives(trial: Trial) -> None:
    trial.install(settings={"reconfigure-confirm": "output:never printed"})
    expect_bad_edit(trial, "good", mentions="never printed")
    trial.expect_same_containers()
