#!/usr/bin/env python3
# Node requirements: kubesup-binary orphans redis-py sentinel three-nodes
"""Runs failover_scenarios.py and probe_scenarios.py on three test nodes, with kubesup and with a control.

    tests/node/run.sh BINARIES tests/node/compare/failover.py [--jobs N] [SCENARIO...]

NODE_REDIS_EXAMPLE selects another copy of examples/redis.
"""

import argparse
import contextlib
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from base_trial import Violation
from failover_scenarios import CLUSTER_FAULTS, POD_FAULTS, PROCEDURES, SPECIAL_TRIALS, run
from failover_trial import HERE, ClusterTrial, KubesupTrial, RedisTrial, SentinelTrial
from load import SOURCE_NETWORK
from node import ApiServer
from probe_scenarios import PROBE_SCENARIOS, OwnImageTrial, PlainTrial, WebTrial
from report import print_logs_in_ci, print_markdown

# The longest scenarios start first.
SCENARIOS = PROCEDURES | POD_FAULTS | CLUSTER_FAULTS | PROBE_SCENARIOS


@contextlib.contextmanager
def recording_errors(*trials: ClusterTrial) -> Iterator[None]:
    """Turns an exception into a violation, so that it ends only these trials."""
    try:
        yield
    except Exception as error:
        for trial in trials:
            trial.log(traceback.format_exc())
            trial.violations.append(str(error) if isinstance(error, Violation) else f"the trial was aborted: {error!r}")


def close(trial: ClusterTrial) -> ClusterTrial:
    with recording_errors(trial):
        trial.close()
    sys.stderr.write(f"{time.strftime('%T')} {trial.namespace}: {'; '.join(trial.violations) or 'finished'}\n")
    return trial


def run_trial(kind: type[ClusterTrial], api: ApiServer, name: str, logs: Path) -> ClusterTrial:
    trial = kind(api, name, logs)
    with recording_errors(trial):
        trial.install()
        trial.log("the scenario begins")
        SCENARIOS[name](trial)
        trial.verify()
    return close(trial)


def run_cluster_fault(api: ApiServer, name: str, logs: Path) -> list[ClusterTrial]:
    trials = trial, control = KubesupTrial(api, name, logs), SentinelTrial(api, name, logs)
    with recording_errors(*trials):
        trial.install()
        control.install(first_node=trial.leader().node)
        trial.expect(trial.leader().node == control.leader().node, "both leaders are on the same node")
        trial.log("the scenario begins")
        SCENARIOS[name](trial, control)
        for each in trials:
            with recording_errors(each):
                each.verify()
    return [close(each) for each in trials]


def report(trials: list[ClusterTrial], logs: Path) -> None:
    for kind in (RedisTrial, WebTrial):
        if selected := [trial for trial in trials if isinstance(trial, kind)]:
            header = max((list(trial.row) for trial in selected), key=len)
            rows = [
                [*(trial.row.get(column, "") for column in header), "FAIL" if trial.violations else "pass"]
                for trial in selected
            ]
            print()
            print_markdown([*header, "Result"], rows)
    failed = [trial for trial in trials if trial.violations]
    for trial in failed:
        print(f"\nFAILED: {trial.namespace}: {'; '.join(trial.violations)}")
        print(f"  The timeline and the logs are in {logs / trial.namespace}")
        print_logs_in_ci(logs / trial.namespace)
    if not failed and not os.environ.get("NODE_KEEP"):
        shutil.rmtree(logs)
    print(f"\n{len(trials) - len(failed)} of {len(trials)} results pass")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jobs", type=int, default=6, metavar="N", help="Redis groups to run at a time (default: 6)")
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="a scenario (default: all)")
    options = parser.parse_args()
    names = list(dict.fromkeys(options.scenarios or SCENARIOS))
    for name in set(names) - set(SCENARIOS):
        parser.error(f"unknown scenario {name}; choose from: {', '.join(SCENARIOS)}")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if os.environ.get("NODE_COUNT") != "3":
        parser.error("cannot find three test nodes; run make compare PART=failover")

    # The cluster deletes everything when this process exits, so Ctrl-C does not need to wait for the trials.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.environ["KUBECACHEDIR"] = f"{os.environ['NODE_WORK']}/cache"
    run("ip", "route", "replace", "local", SOURCE_NETWORK, "dev", "lo")
    run(os.environ["KUBECTL"], "apply", "--filename", HERE.parents[2] / "manifests/components/role-label/policy.yaml")
    api = ApiServer()
    logs = Path(tempfile.mkdtemp(prefix="kubesup-failover-"))
    print(f"{time.strftime('%T')} Running {len(names)} scenarios. Their timelines are in {logs}", file=sys.stderr)

    futures = []
    # The web servers are mostly idle, so they do not count as jobs.
    with ThreadPoolExecutor(options.jobs) as groups, ThreadPoolExecutor() as servers:
        for name in names:
            if name in POD_FAULTS:
                futures += [groups.submit(run_trial, kind, api, name, logs) for kind in (KubesupTrial, SentinelTrial)]
            elif name in PROCEDURES:
                kind = SPECIAL_TRIALS.get(name, KubesupTrial)
                futures.append(groups.submit(run_trial, kind, api, name, logs))
            elif name in PROBE_SCENARIOS:
                futures += [servers.submit(run_trial, kind, api, name, logs) for kind in (OwnImageTrial, PlainTrial)]
    trials = [future.result() for future in futures]
    trials += [trial for name in names if name in CLUSTER_FAULTS for trial in run_cluster_fault(api, name, logs)]
    report(trials, logs)
    return 1 if any(trial.violations for trial in trials) else 0


if __name__ == "__main__":
    sys.exit(main())
