"""Tests failing health checks in a project from `init --file`, next to a plain Deployment.

The conditions in scenarios.py also apply.

The scenarios cover a rollback whose reload fails, a short outage of a dependency in a stability window, and edits
whose HTTP errors must end within a second.
"""

import json
import statistics
import time

from project_file_scenarios import HARMFUL, allow_harm, expect_no_errors, measure_harmful_edit, roll_back
from project_file_trial import PORT, ProjectFileTrial, respond_with
from project_trial import GATE_TIMEOUT
from trial import PROJECT_WAYS, Way, scenario

# Like a reload through an admin API, this command needs a response from the configuration that nginx has loaded.
RELOAD_THROUGH_PROGRAM = ["sh", "-c", f"curl -fsS http://127.0.0.1:{PORT}/ && nginx -s reload"]
# The longest time for two failed reloads, a drain and a restart.
RESTART_SECONDS = 30
# The defaults tolerate failed health checks for 10 seconds.
OUTAGE_SECONDS = 9
# This window is long enough for an outage to begin and end in it, even on a busy machine.
STABILITY_WINDOW = 30


def check_failed_rollback(trial: ProjectFileTrial, replicas: int) -> None:
    """The edit returns errors, and makes every later reload fail."""
    row = f"{replicas} replicas: an edit that also disables the reload"
    trial.create_with_flags(f"--reconfigure=exec:{json.dumps(RELOAD_THROUGH_PROGRAM)}", replicas=replicas)
    trial.start_first_edit()
    trial.expect_success()
    if trial.way is Way.KUBESUP:
        trial.allow_program_restarts(1)
        allow_harm(trial, RESTART_SECONDS)
        seconds = roll_back(trial, HARMFUL)
        trial.record(row, f"Errors for {seconds:.1f} s in 1 Pod, then a restart")
        trial.expect(seconds <= RESTART_SECONDS, f"requests fail for up to {RESTART_SECONDS} s")
        trial.expect_same_containers()
    else:
        measure_harmful_edit(trial, row)
    trial.apply_file(respond_with("first"))
    trial.expect_success()


@scenario(PROJECT_WAYS)
def project_file_health_failed_rollback(trial: ProjectFileTrial) -> None:
    check_failed_rollback(trial, replicas=3)


@scenario(PROJECT_WAYS)
def project_file_health_failed_rollback_one_replica(trial: ProjectFileTrial) -> None:
    check_failed_rollback(trial, replicas=1)


def expect_ready_in_outage(trial: ProjectFileTrial, row: str) -> None:
    """Stops the backend briefly. Only the health check needs it, so no request may fail."""
    trial.set_backend_down(True)
    time.sleep(OUTAGE_SECONDS)
    trial.set_backend_down(False)
    trial.observe(2 * OUTAGE_SECONDS)
    expect_no_errors(trial)
    trial.record(row, "No errors")


@scenario(PROJECT_WAYS)
def project_file_health_short_outage(trial: ProjectFileTrial) -> None:
    trial.create_with_flags(f"--health-check=http://pod-ip:{PORT}/dependency", stability_window=STABILITY_WINDOW)
    trial.probe_dependency()
    trial.start_first_edit()
    expect_ready_in_outage(trial, f"An outage of {OUTAGE_SECONDS} s with new Pods")
    trial.expect_success()

    trial.begin_edit("good")
    trial.wait_until("every Pod serves the edit", lambda: trial.all_serve("good"), GATE_TIMEOUT)
    expect_ready_in_outage(trial, f"An outage of {OUTAGE_SECONDS} s just after an edit")


def check_quick_rollback(trial: ProjectFileTrial, replicas: int) -> None:
    """A busy machine can delay one rollback, so the limit of one second applies to the median of three."""
    row = f"{replicas} replicas: edits that return errors"
    trial.deploy_file(replicas=replicas)
    if trial.way is not Way.KUBESUP:
        measure_harmful_edit(trial, row)
        return
    allow_harm(trial, 5)
    seconds = [roll_back(trial, f"{HARMFUL} harmful-{number}") for number in range(3)]
    trial.record(row, f"Errors for {min(seconds):.1f} to {max(seconds):.1f} s in 1 Pod, then a rollback")
    trial.expect(statistics.median(seconds) < 1, f"requests fail for less than a second: {seconds}")
    trial.expect(max(seconds) < 3, f"no rollback waits for the checks of the window: {seconds}")
    trial.complete_edit("good")
    trial.expect_same_containers()


@scenario(PROJECT_WAYS)
def project_file_health_quick_rollback(trial: ProjectFileTrial) -> None:
    check_quick_rollback(trial, replicas=3)


@scenario(PROJECT_WAYS)
def project_file_health_quick_rollback_one_replica(trial: ProjectFileTrial) -> None:
    check_quick_rollback(trial, replicas=1)
