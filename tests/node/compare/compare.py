#!/usr/bin/env python3
"""Runs each scenario of scenarios.py on the test node in three ways: plain, step 1 and step 2.

    tests/node/run.sh BINARIES tests/node/compare/compare.py [OPTION...] [SCENARIO[:WAY]...]
"""

import argparse
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import scenarios  # noqa: F401 (the import registers the scenarios)
from load import SOURCE_NETWORK
from node import ApiServer
from trial import SCENARIOS, TIMEOUT, Gate, Result, Trial, Way

Key = tuple[str, Way]


def parse_arguments() -> tuple[list[Key], argparse.Namespace]:
    """Returns the selected trials and the options."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jobs", type=int, default=10, metavar="N", help="trials to run at a time (default: 10)")
    parser.add_argument("--short", action="store_true", help="run the subset for CI")
    parser.add_argument("--keep", action="store_true", help="keep the namespaces and the node until Ctrl-C")
    parser.add_argument(
        "selectors",
        nargs="*",
        metavar="SCENARIO[:WAY]",
        help="a scenario, and optionally plain, step-1 or step-2; omit the scenario to select all (default: all)",
    )
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")

    names = [name for name, scenario in SCENARIOS.items() if scenario.is_short or not options.short]
    ways = [way.value for way in Way]
    selected = []
    for selector in options.selectors or [""]:
        name, _, way = selector.partition(":")
        if name and name not in SCENARIOS:
            parser.error(f"unknown scenario {name}; choose from: {', '.join(SCENARIOS)}")
        if way and way not in ways:
            parser.error(f"unknown way {way}; choose from: {', '.join(ways)}")
        selected += [(each, Way(value)) for each in ([name] if name else names) for value in ([way] if way else ways)]
    if "NODE_POLICY" not in os.environ:
        parser.error("cannot find a test node; run make compare-node")
    return list(dict.fromkeys(selected)), options


def prepare_node() -> None:
    """Installs the policy, and prepares the network for the clients."""
    kubectl = os.environ["KUBECTL"]
    # Helm warns about a file that other users can read.
    os.chmod(os.environ["KUBECONFIG"], 0o600)
    os.environ["KUBECACHEDIR"] = f"{os.environ['NODE_WORK']}/cache"
    # Without a fixed address, the bridge's address changes when a Pod is deleted, and the other Pods lose packets.
    # The CNI plugin adopts a bridge that already exists.
    if subprocess.run(["ip", "link", "show", "cni0"], capture_output=True).returncode != 0:
        subprocess.run(["ip", "link", "add", "cni0", "address", "02:00:0a:f4:00:01", "type", "bridge"], check=True)
    subprocess.run(["ip", "route", "replace", "local", SOURCE_NETWORK, "dev", "lo"], check=True)

    subprocess.check_output([kubectl, "apply", "--server-side", "--filename", os.environ["NODE_POLICY"]])
    # The API server loads a new policy asynchronously.
    probe = [kubectl, "run", "probe", "--image=probe", "--labels=kubesup.dev/inject=true", "--dry-run=server"]
    probe += ["--output=yaml", "--command", "--", "true"]
    deadline = time.monotonic() + TIMEOUT
    while b"--injected" not in subprocess.run(probe, capture_output=True).stdout:
        if time.monotonic() > deadline:
            sys.exit("timed out waiting until the policy is active")
        time.sleep(0.5)


def run_trial(api: ApiServer, key: Key, log_directory: Path, keep: bool) -> Result:
    """Runs a scenario in one way. An exception ends only this trial."""
    name, way = key
    started = time.monotonic()
    trial = Trial(api, name, way, log_directory / name / way.value)
    try:
        trial.run(SCENARIOS[name].steps, keep)
    except Exception as error:
        trial.log(traceback.format_exc())
        trial.result.violations.append(f"the trial was aborted: {error!r}")
    outcome = "; ".join(trial.result.violations) or "finished"
    sys.stderr.write(f"{name}:{way.value} after {time.monotonic() - started:.0f} s: {outcome}\n")
    return trial.result


def find_violations(way: Way, result: Result, plain: Result | None) -> list[str]:
    """Returns the trial's own violations, and those of the conditions for all scenarios.

    If plain was not selected, it is assumed to have no errors.
    """
    violations = list(result.violations)
    if result.program_restarts:
        violations.append("the program restarted inside its container")
    if way is Way.PLAIN:
        return violations

    limit = (plain.failed_requests if plain else 0) + result.allowed_failures()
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
    return {
        "Failed requests": failures,
        "Pods serve": ", ".join(f"{count} {edit}" for edit, count in sorted(served.items())),
        "New Pod": ", ".join("works" if works else "fails" for works in result.new_pods_work),
        "Restarts": f"{result.container_restarts} / {result.program_restarts}",
        "Helm": ", ".join("ok" if succeeded else "fails" for succeeded in result.helm_succeeded),
        "Gate": ", ".join("waits" if gate is Gate.WAITING else str(gate.value) for gate in result.gates),
        "Helm + gate": f"{sum(result.release_seconds):.0f} + {result.gate_seconds:.0f} s",
    }


def print_table(results: dict[Key, Result], violations: dict[Key, list[str]]) -> None:
    header = ["Scenario", "Way", *describe(Result()), "Result"]
    rows = [
        [name, way.value, *describe(result).values(), "FAIL" if violations[name, way] else "pass"]
        for (name, way), result in results.items()
    ]
    widths = [max(map(len, column)) for column in zip(header, *rows)]
    for row in [header, ["-" * width for width in widths], *rows]:
        print(f"| {' | '.join(cell.ljust(width) for cell, width in zip(row, widths))} |")
    print("\nFailed requests: those in parentheses fell in an outage that the scenario causes in every way.")
    print("New Pod: also a new container in an old Pod. Restarts: of containers / of the program in a container.\n")
    for (name, way), result in results.items():
        for subject, allowance in (("of errors", result.error_allowance), ("for Helm", result.time_allowance)):
            if allowance:
                amount = f"{allowance.seconds:.0f} s more {subject}"
                print(f"{name}:{way.value} allows {amount} than plain, because {allowance.reason}.")


def report_failures(violations: dict[Key, list[str]], log_directory: Path) -> None:
    """Names the logs of each failed trial, and removes the logs of the scenarios that passed."""
    failed = {key: messages for key, messages in violations.items() if messages}
    for (name, way), messages in failed.items():
        directory = log_directory / name / way.value
        print(f"\nFAILED: {name}:{way.value}: {'; '.join(messages)}\n  The timeline and the logs are in {directory}")
        # CI discards the directory.
        if os.environ.get("CI"):
            for file in [directory / "timeline", *sorted(directory.glob("*.log"))]:
                print(f"--- {file.name}", *file.read_text(errors="replace").splitlines()[-80:], sep="\n")
    for name in {name for name, _ in violations} - {name for name, _ in failed}:
        shutil.rmtree(log_directory / name)
    if not failed:
        log_directory.rmdir()
    print(f"\n{len(violations) - len(failed)} of {len(violations)} trials pass", flush=True)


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
    keys, options = parse_arguments()
    # The node deletes everything when this process exits, so Ctrl-C does not need to wait for the trials.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    prepare_node()
    api = ApiServer()
    log_directory = Path(tempfile.mkdtemp(prefix="kubesup-comparison-"))
    print(f"Running {len(keys)} trials. Their timelines are in {log_directory}", file=sys.stderr)
    # The ways of a scenario are adjacent, so they see a similar load on the machine.
    with ThreadPoolExecutor(max_workers=options.jobs) as executor:
        results = dict(zip(keys, executor.map(lambda key: run_trial(api, key, log_directory, options.keep), keys)))

    violations = {
        (name, way): find_violations(way, result, results.get((name, Way.PLAIN)))
        for (name, way), result in results.items()
    }
    print_table(results, violations)
    report_failures(violations, log_directory)
    if options.keep:
        keep_node()
    return 1 if any(violations.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
