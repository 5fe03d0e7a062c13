"""Measures the claims of the README and of docs/measurements.md, about an edit of nginx's own file.

Each scenario runs with a rolling update (the way `kustomize`), a reload sidecar, and a project from `init --file` with
the README's flags and default settings. It records its cells of the table, and then asserts the documented result of
each way, including those in which kubesup is worse. The conditions in scenarios.py also apply.
"""

import time

from project_file_trial import CLIENTS, ProjectFileTrial
from project_scenarios import TYPO
from project_trial import GATE_TIMEOUT
from trial import FILE_WAYS, KUBESUP_ONLY, PROJECT_WAYS, ROLLOUT_TIMEOUT, Gate, Way, scenario

# The `stability-window` that `init` writes.
STABILITY_WINDOW = 10
# The time that a slow program needs to start.
STARTUP_SECONDS = 20
# The longest time for which an edit may cause errors with kubesup.
HARM_SECONDS = 15
# The time to watch an alternative after a bad edit. kubesup would have rolled the edit back by then.
OBSERVATION_SECONDS = 2 * HARM_SECONDS
HARMFUL = "return 503"
TYPO_ERROR = f'unknown directive "{TYPO}"'

# Common steps


def describe_errors(trial: ProjectFileTrial) -> str:
    seconds = trial.error_seconds()
    return "No errors" if seconds is None else f"Errors for {seconds:.0f} s"


def expect_no_errors(trial: ProjectFileTrial) -> None:
    trial.expect(trial.error_seconds() is None, "no request fails")


def measure_good_edit(trial: ProjectFileTrial, workload: str) -> float:
    """Applies a good edit while clients are connected, and returns the seconds until it is complete."""
    trial.fill_caches()
    trial.open_connections()
    served, complete = trial.complete_edit("good")

    closed, closed_idle, misses = trial.closed_websockets(), trial.closed_idle_connections(), trial.cache_misses()
    trial.record(f"{workload}: WebSockets that a good edit closes", f"{closed} of {CLIENTS}")
    trial.record(f"{workload}: idle HTTP connections that it closes", f"{closed_idle} of {CLIENTS}")
    trial.record(f"{workload}: cache misses after it", f"{misses} of {CLIENTS}")
    trial.record(f"{workload}: requests during it", describe_errors(trial))
    trial.record(f"{workload}: time until every Pod serves it", f"{served:.0f} s")
    trial.record(f"{workload}: time until it is complete", f"{complete:.0f} s")

    lost = CLIENTS if trial.way is Way.KUSTOMIZE else 0
    trial.expect(closed == lost, f"the edit closes {lost} WebSockets, not {closed}")
    trial.expect(misses == lost, f"{lost} requests miss the cache, not {misses}")
    trial.expect(closed_idle == CLIENTS, f"nginx closes every idle connection, not {closed_idle}")
    if trial.way is not Way.KUSTOMIZE:
        trial.expect_same_containers()
    return complete


def allow_harm(trial: ProjectFileTrial, seconds: float) -> None:
    share = 1 / len(trial.original_pods)
    trial.allow_errors(seconds * share, because="the canary serves requests until kubesup detects the harm")


def roll_back(trial: ProjectFileTrial, directive: str) -> float:
    """Applies an edit that responds with 503 and that kubesup must undo. Returns the seconds of the canary's errors."""
    with trial.measure_harm() as seconds:
        trial.apply_file(directive)
        trial.expect_gate(Gate.FAILED, mentions="status 503", seconds=GATE_TIMEOUT)
        trial.expect_serving("first")
    trial.expect(len(seconds) == 1, f"the edit reaches one Pod, not {len(seconds)}")
    return seconds[0]


def measure_harmful_edit(trial: ProjectFileTrial, row: str) -> None:
    """Applies an edit that passes `nginx -t`, and with which nginx responds with an error."""
    match trial.way:
        case Way.KUSTOMIZE:
            trial.apply_file(HARMFUL)
            trial.wait_until("a new Pod has the edit", lambda: any(trial.is_broken(pod) for pod in trial.pods()))
            trial.observe(OBSERVATION_SECONDS)
            trial.record(row, describe_errors(trial))
            expect_no_errors(trial)
        case Way.SIDECAR:
            trial.apply_file(HARMFUL)
            trial.expect_lasting_outage(OBSERVATION_SECONDS)
            trial.record(row, "Every Pod fails, and stays down")
        case Way.KUBESUP:
            allow_harm(trial, HARM_SECONDS)
            seconds = roll_back(trial, HARMFUL)
            trial.record(row, f"Errors for {seconds:.1f} s in 1 Pod, then a rollback")
            trial.expect(seconds <= HARM_SECONDS, f"requests fail for up to {HARM_SECONDS} s")
            trial.expect_same_containers()


def apply_typo(trial: ProjectFileTrial) -> None:
    """Applies a typo, and waits until nginx has reported it."""
    trial.apply_file(TYPO)
    match trial.way:
        case Way.KUSTOMIZE:
            trial.wait_until("a new Pod fails", lambda: any(pod.restarts for pod in trial.pods()))
        case Way.SIDECAR:
            for pod in trial.pods():
                logs = ["logs", pod.name, "--container=reloader"]
                trial.wait_until(f"{pod.name} has the typo", lambda: pod.has_in_volume(TYPO))
                trial.wait_until(f"{pod.name} logs the error", lambda: TYPO_ERROR in trial.kubectl(*logs))
        case Way.KUBESUP:
            trial.expect_gate(Gate.FAILED, mentions=TYPO_ERROR, seconds=GATE_TIMEOUT)


# Three replicas


@scenario(FILE_WAYS, short=KUBESUP_ONLY)
def project_file_good_edit(trial: ProjectFileTrial) -> None:
    """The times depend on the machine's load, so only kubesup's own delay is asserted."""
    trial.deploy_file()
    seconds = measure_good_edit(trial, "Three Pods")
    expect_no_errors(trial)
    if trial.way is Way.KUBESUP:
        trial.expect(seconds >= 2 * STABILITY_WINDOW, "the edit is tested for two stability windows")


@scenario(PROJECT_WAYS)
def project_file_good_edit_observed(trial: ProjectFileTrial) -> None:
    """The rolling update observes each new Pod for as long as kubesup observes its canary."""
    trial.deploy_file(min_ready_seconds=STABILITY_WINDOW)
    seconds = measure_good_edit(trial, "Three Pods, with `minReadySeconds`")
    expect_no_errors(trial)
    windows = 3 if trial.way is Way.KUSTOMIZE else 2
    trial.expect(seconds >= windows * (STABILITY_WINDOW - 1), f"the edit is observed for {windows} windows")


@scenario(FILE_WAYS)
def project_file_errors(trial: ProjectFileTrial) -> None:
    trial.deploy_file()
    measure_harmful_edit(trial, "Three Pods: an edit that returns errors")


@scenario(FILE_WAYS)
def project_file_typo_and_lost_pod(trial: ProjectFileTrial) -> None:
    trial.deploy_file()
    apply_typo(trial)
    trial.expect_service("first")
    trial.record("Three Pods: a typo", describe_errors(trial))

    starts = trial.way is not Way.SIDECAR
    trial.expect_start(trial.delete_pod(trial.old_pods()[0]), "first" if starts else None)
    trial.record("Three Pods: a typo, and then a lost Pod", "The new Pod starts" if starts else "The new Pod crashes")
    trial.expect_service("first")
    expect_no_errors(trial)


@scenario(FILE_WAYS)
def project_file_undo(trial: ProjectFileTrial) -> None:
    """The release also changes the image. Otherwise, only the rolling update would have a revision to undo."""
    trial.deploy_file()
    trial.upgrade_image()
    trial.complete_edit("good")
    edit = trial.undo_release()
    trial.record("Three Pods: `kubectl rollout undo` restores the file", "Yes" if edit == "first" else "No")
    expected = "first" if trial.way is Way.KUSTOMIZE else "good"
    trial.expect(edit == expected, f"the Pods serve {expected} after the undo, not {edit}")


# A program that starts slowly


@scenario(FILE_WAYS)
def project_file_good_edit_slow_start(trial: ProjectFileTrial) -> None:
    """The default update strategy replaces six of the 12 Pods at a time."""
    trial.deploy_file(replicas=12, startup_seconds=STARTUP_SECONDS)
    seconds = measure_good_edit(trial, "12 Pods that start slowly")
    expect_no_errors(trial)
    if trial.way is Way.KUSTOMIZE:
        trial.expect(seconds >= 2 * STARTUP_SECONDS, "the update waits for two consecutive starts")


# One replica


@scenario(FILE_WAYS)
def project_file_good_edit_one_replica(trial: ProjectFileTrial) -> None:
    trial.deploy_file(replicas=1)
    measure_good_edit(trial, "Deployment of one")
    expect_no_errors(trial)


@scenario(FILE_WAYS)
def project_file_errors_one_replica(trial: ProjectFileTrial) -> None:
    trial.deploy_file(replicas=1)
    measure_harmful_edit(trial, "Deployment of one: an edit that returns errors")


@scenario(FILE_WAYS)
def project_file_good_edit_statefulset(trial: ProjectFileTrial) -> None:
    """A StatefulSet stops its Pod before it creates the next one."""
    trial.deploy_file("StatefulSet", replicas=1)
    measure_good_edit(trial, "StatefulSet of one")
    if trial.way is Way.KUSTOMIZE:
        trial.expect(trial.error_seconds() is not None, "requests fail while the Pod is replaced")
    else:
        expect_no_errors(trial)


@scenario(FILE_WAYS)
def project_file_typo_statefulset(trial: ProjectFileTrial) -> None:
    row = "StatefulSet of one: a typo"
    trial.deploy_file("StatefulSet", replicas=1)
    apply_typo(trial)
    if trial.way is Way.KUSTOMIZE:
        trial.expect_lasting_outage(OBSERVATION_SECONDS)
        trial.record(row, "The Pod fails, and stays down")
    else:
        trial.expect_service("first")
        trial.record(row, describe_errors(trial))
        expect_no_errors(trial)
        trial.expect_same_containers()


# Edits that restart nginx


@scenario(PROJECT_WAYS)
def project_file_long_drain(trial: ProjectFileTrial) -> None:
    """WebSockets keep the previous nginx running for longer than `rollout-timeout` and a stability window."""
    trial.deploy_restarting(grace_seconds=600, timeout_seconds=ROLLOUT_TIMEOUT)
    trial.allow_program_restarts(3)
    trial.open_connections()
    trial.begin_edit("good")
    seconds = ROLLOUT_TIMEOUT + 4 * STABILITY_WINDOW
    if trial.way is Way.KUBESUP:
        trial.expect_gate(Gate.WAITING, mentions=r"previous program on app-\S+ to finish", seconds=seconds)
        ready = sum(pod.is_ready for pod in trial.pods())
        trial.expect(ready == 2, f"only the canary is unavailable, but {ready} Pods are Ready")
    else:
        trial.expect_serving("good")
        trial.observe(seconds)
    trial.expect(trial.closed_websockets() == 0, "every WebSocket stays open")
    trial.close_connections()
    trial.expect_success()
    expect_no_errors(trial)


def outage_in_last_window(trial: ProjectFileTrial, seconds: int) -> None:
    """The health check includes a dependency, which fails just after the last program has restarted for an edit."""
    trial.deploy_restarting(startup_seconds=20, health_path="/dependency")
    # The edit, its rollback and its retry.
    trial.allow_program_restarts(9)
    trial.begin_edit("good")
    trial.wait_until("every Pod serves the edit", lambda: trial.all_serve("good"), GATE_TIMEOUT)
    trial.begin_outage(because="the readiness of every Pod depends on the backend")
    trial.set_backend_down(True)
    most_restarting = 0

    def count_restarting() -> None:
        nonlocal most_restarting
        most_restarting = max(most_restarting, sum(not pod.main_process("nginx") for pod in trial.pods()))

    end = time.monotonic() + seconds
    trial.wait_until("the outage ends", lambda: count_restarting() or time.monotonic() > end)
    trial.set_backend_down(False)
    trial.wait_until("a Pod is Ready", lambda: count_restarting() or any(pod.is_ready for pod in trial.pods()))
    recovery = time.monotonic() - end
    edit = "first" if trial.way is Way.KUBESUP else "good"
    trial.wait_until(f"every Pod serves {edit}", lambda: count_restarting() or trial.all_serve(edit), GATE_TIMEOUT)
    trial.record(f"An outage of {seconds} s after a restart: programs that restart together", str(most_restarting))
    trial.record(f"An outage of {seconds} s after a restart: time until a Pod is Ready again", f"{recovery:.0f} s")
    trial.expect(most_restarting <= 1, f"one program restarts at a time, not {most_restarting}")
    if trial.way is Way.KUBESUP:
        trial.expect_gate(Gate.FAILED, mentions="status 503")
        trial.retry_rollout()
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_file_short_outage_after_restart(trial: ProjectFileTrial) -> None:
    outage_in_last_window(trial, seconds=15)


@scenario(PROJECT_WAYS)
def project_file_long_outage_after_restart(trial: ProjectFileTrial) -> None:
    outage_in_last_window(trial, seconds=60)
