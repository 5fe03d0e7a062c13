#!/usr/bin/env python3
# Node requirements: prometheus kubesup nginx haproxy nats redis stock/nginx helm
"""Runs each scenario of scenarios.py and the project_*scenarios.py files with and without kubesup.
Runs each scenario of bind_scenarios.py and bind_edit_scenarios.py once, with requests to a Service and through two
proxies that bind it.

    tests/node/run.sh BINARIES tests/node/compare/edits_and_binds.py [OPTION...] [SCENARIO[:WAY]...]
"""

import argparse
import fnmatch
import os
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import bind_edit_scenarios  # noqa: F401 (the import registers the scenarios)
import bind_scenarios  # noqa: F401 (the import registers the scenarios)
import project_file_scenarios  # noqa: F401 (the import registers the scenarios)
import project_health_scenarios  # noqa: F401 (the import registers the scenarios)
import project_scenarios  # noqa: F401 (the import registers the scenarios)
import scenarios  # noqa: F401 (the import registers the scenarios)
from base_trial import prepare_node
from bind_edit_trial import BindEditTrial
from bind_trial import BindTrial, Route
from node import ApiServer
from project_bind_trial import ProjectBindTrial
from project_file_trial import ProjectFileTrial
from project_images import import_images
from project_trial import ProjectTrial
from report import print_logs_in_ci, print_markdown
from trial import SCENARIOS, Gate, Result, Trial, Way

# A trial to run. A bind scenario has no way, because its only trial measures every route.
Selection = tuple[str, Way | None]
# A row of the table.
Key = tuple[str, Way | Route]


def parse_arguments() -> tuple[list[Selection], argparse.Namespace]:
    """Returns the selected trials and the options."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jobs", type=int, default=10, metavar="N", help="trials to run at a time (default: 10)")
    parser.add_argument("--short", action="store_true", help="run the subset for CI")
    parser.add_argument("--keep", action="store_true", help="keep the namespaces and the node until Ctrl-C")
    parser.add_argument(
        "selectors",
        nargs="*",
        metavar="SCENARIO[:WAY]",
        help="a scenario or a pattern such as bind-*, and optionally a way such as sidecar (default: all)",
    )
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")

    names = [name for name, scenario in SCENARIOS.items() if scenario.short_ways or not options.short]
    ways = [way.value for way in Way]
    selected = []
    for selector in options.selectors or [""]:
        name, _, way = selector.partition(":")
        matches = [name] if name in SCENARIOS else fnmatch.filter(names, name or "*")
        if not matches:
            parser.error(f"unknown scenario {name}; choose from: {', '.join(SCENARIOS)}")
        if way and way not in ways:
            parser.error(f"unknown way {way}; choose from: {', '.join(ways)}")
        count = len(selected)
        for match in matches:
            scenario = SCENARIOS[match]
            if not scenario.is_bind:
                candidates = scenario.short_ways if options.short and match != name else scenario.ways
                selected += [(match, candidate) for candidate in candidates if way in ("", candidate.value)]
            elif not way:
                selected.append((match, None))
        if len(selected) == count:
            parser.error(f"the scenario {name} does not run in the way {way}; omit :{way}")
    if "NODE_KUBESUP" not in os.environ:
        parser.error("cannot find a test node; run make compare")
    return list(dict.fromkeys(selected)), options


def run_trial(api: ApiServer, selection: Selection, log_directory: Path, keep: bool) -> dict[Key, Result]:
    """Runs a trial, and returns its rows of the table. An exception ends only this trial."""
    name, way = selection
    started = time.monotonic()
    if way:
        kind = ProjectTrial if SCENARIOS[name].is_project else Trial
        if name.startswith("project-bind-"):
            kind = ProjectBindTrial
        elif name.startswith("project-file-"):
            kind = ProjectFileTrial
        trial = kind(api, name, way, log_directory / name / way.value)
        title, results = f"{name}:{way.value}", {(name, way): trial.result}
    else:
        kind = BindEditTrial if name.startswith("bind-edit-") else BindTrial
        trial = kind(api, name, log_directory / name)
        title, results = name, {(name, route): result for route, result in trial.results.items()}
    try:
        trial.run(SCENARIOS[name].steps, keep)
    except Exception as error:
        trial.log(traceback.format_exc())
        for result in results.values():
            result.violations.append(f"the trial was aborted: {error!r}")
    outcome = "; ".join(dict.fromkeys(message for result in results.values() for message in result.violations))
    sys.stderr.write(f"{title} after {time.monotonic() - started:.0f} s: {outcome or 'finished'}\n")
    return results


def control_of(name: str, way: Way | Route) -> Way | Route:
    """Returns the way or the route to which an allowance is added."""
    if isinstance(way, Route):
        return Route.SERVICE
    return Way.KUSTOMIZE if SCENARIOS[name].is_project else Way.CHECKSUM


def find_violations(way: Way | Route, result: Result, plain: Result | None, sidecar: Result | None) -> list[str]:
    """Returns the trial's own violations, and those of the conditions for all scenarios.

    `plain` is the result of the control. If it did not run, it is assumed to have no errors. A harmful edit makes
    `sidecar` fail every request, so that result is a second limit for a reload, and does not replace the control.
    """
    violations = list(result.violations)
    if result.program_restarts > result.allowed_program_restarts:
        violations.append(f"programs restarted inside their containers {result.program_restarts} times")
    if way in (Way.CHECKSUM, Way.SIDECAR, Way.KUSTOMIZE, Route.SERVICE):
        return violations

    limit = (plain.failed_requests if plain else 0) + result.allowed_failures()
    if way is Way.KUBESUP and sidecar:
        limit = min(limit, sidecar.failed_requests)
    if result.failed_requests > limit:
        violations.append(f"more than {limit:.0f} requests failed")
    if result.time_allowance and plain and not plain.violations:
        limit = sum(plain.release_seconds) + result.time_allowance.seconds
        if sum(result.release_seconds) > limit:
            violations.append(f"Helm took more than {limit:.0f} s")
    return violations


def describe(result: Result) -> dict[str, str]:
    """Returns the measurements by column."""
    failures = f"{result.failed_requests} of {result.requests}"
    if result.failed_during_outage:
        failures += f" (+{result.failed_during_outage})"
    served = Counter(response.edit or "error" for response in result.served)
    has_times = result.release_seconds or result.gate_seconds
    return {
        "Failed requests": failures,
        "Pods serve": ", ".join(f"{count} {edit}" for edit, count in sorted(served.items())),
        "New Pod": ", ".join("works" if works else "fails" for works in result.new_pods_work),
        "Restarts": f"{result.container_restarts} / {result.program_restarts}",
        "Helm": ", ".join("ok" if succeeded else "fails" for succeeded in result.helm_succeeded),
        "Gate": ", ".join("waits" if gate is Gate.WAITING else str(gate.value) for gate in result.gates),
        "Release + wait": f"{sum(result.release_seconds):.0f} + {result.gate_seconds:.0f} s" if has_times else "",
    }


def print_table(results: dict[Key, Result], violations: dict[Key, list[str]]) -> None:
    header = ["Scenario", "Way", *describe(Result()), "Result"]
    rows = [
        [name, way.value, *describe(result).values(), "FAIL" if violations[name, way] else "pass"]
        for (name, way), result in results.items()
    ]
    print_markdown(header, rows)
    print("\nFailed requests: those in parentheses fell in an outage that the scenario causes in every way.")
    print("New Pod: also a new container in an old Pod. Restarts: of containers / of the program in a container.\n")
    for (name, way), result in results.items():
        for subject, allowance in (("of errors", result.error_allowance), ("for Helm", result.time_allowance)):
            if allowance:
                amount = f"{allowance.seconds:.0f} s more {subject}"
                control = control_of(name, way).value
                print(f"{name}:{way.value} allows {amount} than {control}, because {allowance.reason}.")


def print_measurements(results: dict[Key, Result]) -> None:
    """Prints the results of docs/measurements.md. A cell is empty if its trial did not get that far."""
    columns = {Way.KUSTOMIZE: "Rolling update", Way.SIDECAR: "Reload sidecar", Way.KUBESUP: "kubesup"}
    rows: dict[str, dict[Way, str]] = {}
    for (_, way), result in results.items():
        for row, value in result.measurements.items():
            rows.setdefault(row, {})[way] = value
    if rows:
        print()
        cells = [[row, *(values.get(way, "") for way in columns)] for row, values in rows.items()]
        print_markdown(["An edit of nginx's file", *columns.values()], cells)


def report_failures(violations: dict[Key, list[str]], log_directory: Path) -> None:
    """Names the logs of each failed trial, and removes the logs of the scenarios that passed."""
    failed = {key: messages for key, messages in violations.items() if messages}
    for (name, way), messages in failed.items():
        directory = log_directory / name / way.value if isinstance(way, Way) else log_directory / name
        print(f"\nFAILED: {name}:{way.value}: {'; '.join(messages)}\n  The timeline and the logs are in {directory}")
        print_logs_in_ci(directory)
    for name in {name for name, _ in violations} - {name for name, _ in failed}:
        shutil.rmtree(log_directory / name)
    if not failed:
        log_directory.rmdir()
    print(f"\n{len(violations) - len(failed)} of {len(violations)} results pass", flush=True)


def keep_node() -> None:
    """Writes a script that runs a command on the node, and waits for a signal."""
    script = Path(os.environ["NODE_WORK"]) / "on-node"
    names = [name for name in os.environ if name.startswith(("NODE_", "KUBE")) or name == "HELM"]
    variables = " ".join(shlex.quote(f"{name}={os.environ[name]}") for name in names)
    clients = ":".join(os.path.dirname(os.environ[name]) for name in ("KUBECTL", "HELM", "NODE_KUBESUP"))
    path = shlex.quote(f"{clients}:{os.environ['PATH']}")
    # NODE_PID is the parent of the node's first process, so only its children are in the node's PID namespace.
    process = f"/proc/{os.environ['NODE_PID']}/ns"
    enter = f'nsenter --mount={process}/mnt --net={process}/net --pid={process}/pid_for_children --wd="$PWD"'
    script.write_text(f'#!/bin/sh\nexec {enter} env -i HOME="$HOME" TERM="$TERM" PATH={path} {variables} "$@"\n')
    script.chmod(0o700)
    print(f"\nThe node runs until you press Ctrl-C. To use it, run as root:\n\n  {script} kubectl get pods -A")
    print(f"  {script} {Path(__file__).resolve()} SCENARIO", flush=True)
    signal.pause()


def main() -> int:
    selections, options = parse_arguments()
    # The node deletes everything when this process exits, so Ctrl-C does not need to wait for the trials.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    prepare_node()
    if any(SCENARIOS[name].is_project for name, _ in selections):
        import_images()
    api = ApiServer()
    log_directory = Path(tempfile.mkdtemp(prefix="kubesup-comparison-"))
    print(f"Running {len(selections)} trials. Their timelines are in {log_directory}", file=sys.stderr)
    # The ways of a scenario are adjacent, so they see a similar load on the machine.
    with ThreadPoolExecutor(max_workers=options.jobs) as executor:
        trials = executor.map(lambda selection: run_trial(api, selection, log_directory, options.keep), selections)
        results = {key: result for rows in trials for key, result in rows.items()}

    violations = {
        (name, way): find_violations(
            way, result, plain=results.get((name, control_of(name, way))), sidecar=results.get((name, Way.SIDECAR))
        )
        for (name, way), result in results.items()
    }
    print_table(results, violations)
    print_measurements(results)
    report_failures(violations, log_directory)
    if options.keep:
        keep_node()
    return 1 if any(violations.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
