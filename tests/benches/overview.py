#!/usr/bin/env python3
"""Compares the time of `kubesup status -A` with that of `kubectl get deployments -A`.

    tests/benches/overview.py BINARY [--workloads N] [--runs N]

The script starts an API server, and stores the objects of idle projects from `kubesup init`. Each has three Pods, a
file of 4 KiB and a history of ten edits. One history in fifty is full, and one project has a rejected edit. Each
namespace has twenty projects and an unrelated ConfigMap of 512 KiB. The script exits with status 1 if the ratio exceeds
MAX_RATIO.
"""

import argparse
import base64
import hashlib
import json
import random
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "examples/demo-cluster"))
from cluster import NODE_NAME, Cluster, install
from processes import Processes
from scaling import INIT_FLAGS

MAX_RATIO = 2
PROJECT = "project-name"
PROJECTS_PER_NAMESPACE = 20
REPLICAS = 3
KIB = 1024
MERGE_PATCH = "application/merge-patch+json"


class ControlPlane(Cluster):
    """A cluster without controllers, which would need minutes to create the Pods."""

    def _start_controllers(self, binaries: dict[str, Path]) -> None:
        pass

    def create(self, collection: str, body: dict, status: dict | None = None) -> dict:
        """Creates an object, and writes its status as another field manager."""
        created = json.loads(self.request("POST", f"{collection}?fieldManager=creator", body))
        if status is not None:
            path = f"{collection}/{created['metadata']['name']}/status?fieldManager=controller"
            self.request("PATCH", path, {"status": status}, MERGE_PATCH)
        return created


def short_hash(*fields: bytes) -> str:
    """Returns an ID as in the rollout state."""
    return hashlib.sha256(b"".join(len(it).to_bytes(8) + it for it in fields)).hexdigest()[:12]


def revision(config_map: str, text: str) -> str:
    return short_hash(config_map.encode(), b"app.conf", hashlib.sha256(text.encode()).digest(), b"")


def filler(size: int) -> str:
    return base64.b64encode(random.randbytes(size)).decode()


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def project_deployment(binary: Path, kubectl: list[str | Path], directory: Path) -> str:
    """Returns the Deployment of a new project as JSON."""
    (directory / "app.conf").write_text("port 8080\n")
    init = [binary, "init", PROJECT, *INIT_FLAGS, "--file", "app.conf=/etc/app/app.conf", "--", "app"]
    # The empty PATH keeps `init` from pulling the image.
    subprocess.run(init, cwd=directory, env={"PATH": str(directory / "none")}, capture_output=True, check=True)
    build = [
        *kubectl,
        "create",
        "--dry-run=client",
        "--validate=false",
        "-k",
        directory / PROJECT,
        "-o",
        "jsonpath={@}\n",
    ]
    objects = subprocess.run(build, capture_output=True, text=True, check=True).stdout.splitlines()
    return next(it for it in objects if json.loads(it)["kind"] == "Deployment")


def create_pod(cluster: ControlPlane, namespace: str, name: str, template: dict, address: str) -> dict:
    """Creates a ready Pod, and returns its endpoint."""

    def statuses(containers: str, state: dict) -> list[dict]:
        return [
            {"name": it["name"], "image": it["image"], "imageID": "", "ready": True, "restartCount": 0, "state": state}
            for it in template["spec"][containers]
        ]

    conditions = ["PodScheduled", "PodReadyToStartContainers", "Initialized", "ContainersReady", "Ready"]
    status = {
        "phase": "Running",
        "podIP": address,
        "conditions": [{"type": it, "status": "True"} for it in conditions],
        "containerStatuses": statuses("containers", {"running": {}}),
        "initContainerStatuses": statuses("initContainers", {"terminated": {"exitCode": 0}}),
    }
    body = {"metadata": {**template["metadata"], "name": name}, "spec": {**template["spec"], "nodeName": NODE_NAME}}
    pod = cluster.create(f"/api/v1/namespaces/{namespace}/pods", body, status)
    return {
        "addresses": [address],
        "conditions": {"ready": True, "serving": True, "terminating": False},
        "nodeName": NODE_NAME,
        "targetRef": {"kind": "Pod", "namespace": namespace, "name": name, "uid": pod["metadata"]["uid"]},
    }


def state_annotation(name: str, endpoints: list[dict], stable: str, target: str) -> str:
    """Returns the state of an idle group. A target other than the stable revision was rejected."""
    row = {
        "revision": stable,
        "outcome": "applied",
        "secrets": {"names": short_hash(), "content": short_hash()},
        "load": "loaded",
        "isFallback": True,
        "exitFails": False,
        "restarts": 0,
        "settings": {
            "maxUnavailable": {"percent": 25},
            "stabilityWindow": {"secs": 10, "nanos": 0},
            "timeout": {"secs": 300, "nanos": 0},
        },
    }
    failure = {"pod": f"{name}-0", "reason": "the check exited with status 1", "cause": "rejected"}
    group = {
        "workload": {"kind": "Deployment", "name": name},
        "configMaps": [f"{name}-files"],
        "secrets": [],
        "stable": stable,
        "storedSize": 4 * KIB,
        "target": target,
        "stage": "proven" if target == stable else {"failed": failure},
        "isRelease": False,
        "rows": [{"row": row, "pods": [it["targetRef"]["uid"][:8] for it in endpoints]}],
    }
    return compact({"version": 5, "checksum": short_hash(compact(group).encode()), "group": group})


def create_project(cluster: ControlPlane, prototype: str, number: int) -> None:
    name, namespace = f"app-{number}", f"team-{number // PROJECTS_PER_NAMESPACE}"
    config_maps = f"/api/v1/namespaces/{namespace}/configmaps"
    if number % PROJECTS_PER_NAMESPACE == 0:
        cluster.create("/api/v1/namespaces", {"metadata": {"name": namespace}})
        cluster.create(config_maps, {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": filler(KIB)}})
        cluster.create(
            config_maps, {"metadata": {"name": f"{name}-dashboards"}, "binaryData": {"a": filler(512 * KIB)}}
        )

    deployment = json.loads(prototype.replace(PROJECT, name))
    deployment["metadata"] = {"name": name}
    counts = dict.fromkeys(["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"], REPLICAS)
    cluster.create(f"/apis/apps/v1/namespaces/{namespace}/deployments", deployment, {"observedGeneration": 1, **counts})
    endpoints = [
        create_pod(
            cluster,
            namespace,
            f"{name}-{it}",
            deployment["spec"]["template"],
            f"10.{it}.{number // 256}.{number % 256}",
        )
        for it in range(REPLICAS)
    ]
    metadata = {"name": name, "labels": {"kubernetes.io/service-name": name}}
    cluster.create(
        f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices",
        {"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints},
    )

    text = filler(3 * KIB)
    cluster.create(config_maps, {"metadata": {"name": f"{name}-files"}, "data": {"app.conf": text}})
    target = revision(f"{name}-files", text)
    stable = revision(f"{name}-files", "") if number == 0 else target
    metadata = {
        "name": f"kubesup.{name}.default.rollout",
        "labels": {"app.kubernetes.io/managed-by": "kubesup"},
        "annotations": {"kubesup.dev/rollout-state": state_annotation(name, endpoints, stable, target)},
    }
    # The command must not read these keys, so only their size matters.
    history = filler(256 * KIB if number % 50 == 0 else 10 * 4 * KIB)
    data = {f"stored-copy-{stable}": filler(4 * KIB), "history": history}
    cluster.create(config_maps, {"metadata": metadata, "binaryData": data})


def measure(command: list[str | Path], home: Path, status: int, marker: str, count: int) -> float:
    """Returns the seconds that a command takes. Exits unless its output has the marker this many times."""
    start = time.perf_counter()
    result = subprocess.run(command, env={"HOME": str(home)}, capture_output=True, text=True)
    elapsed = time.perf_counter() - start
    if result.returncode != status or result.stdout.count(marker) != count:
        sys.exit(f"unexpected result of {command[0]}, with status {result.returncode}:\n{result.stdout}{result.stderr}")
    return elapsed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path, help="the kubesup executable")
    parser.add_argument("--workloads", type=int, default=500, help="the number of projects (default: 500)")
    parser.add_argument("--runs", type=int, default=9, help="the number of runs of each command (default: 9)")
    options = parser.parse_args()
    binary, count = options.binary.resolve(), options.workloads
    with tempfile.TemporaryDirectory() as name, Processes() as processes:
        directory = Path(name)
        cluster = ControlPlane(processes, directory)
        cluster.start()
        kubeconfig = f"--kubeconfig={cluster.kubeconfig}"
        kubectl = [install("kubectl")["kubectl"], kubeconfig, f"--cache-dir={directory / 'cache'}"]
        prototype = project_deployment(binary, kubectl, directory)
        for number in range(count):
            create_project(cluster, prototype, number)
        # The commands alternate, so that other load affects both. The median ignores kubectl's first discovery.
        runs = [
            (
                measure([binary, "status", "-A", kubeconfig], directory, 1, " Healthy ", count - 1),
                measure([*kubectl, "get", "deployments", "-A"], directory, 0, " 3/3 ", count),
            )
            for _ in range(options.runs)
        ]
    own, baseline = map(statistics.median, zip(*runs, strict=True))
    print("| workloads | kubesup status -A | kubectl get deployments -A | ratio |\n|---|---|---|---|")
    print(f"| {count:,} | {own * 1000:,.0f} ms | {baseline * 1000:,.0f} ms | {own / baseline:.2f} |")
    return int(own / baseline > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())
