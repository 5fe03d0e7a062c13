#!/usr/bin/env python3
"""Measures how the CPU time of `kubesup render`, `check` and `init` grows with the size of the input.

    tests/benches/scaling.py BINARY [--runs N] [--only TEXT]

Each case runs at a usual size, at ten times that size, and at a hundred times that size. If the cost is linear, ten
times the input costs at most about ten times the CPU time. The script exits with status 1 if a ratio exceeds MAX_RATIO.
"""

import argparse
import resource
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

# Larger inputs fit worse into the CPU's caches, and sorted maps add a logarithmic factor.
MAX_RATIO = 15
FILES_PER_DIRECTORY = 100
INIT_FLAGS = [
    "--image",
    "example.invalid/app",
    "--user",
    "1000",
    "--port",
    "8080",
    "--reconfigure",
    "restart",
    "--health-check",
    "http://pod-ip:8080/",
]

# Writes an input of a size into a directory, and returns the arguments of the command. Can run the binary.
Prepare = Callable[[Path, Path, int], list[str]]


@dataclass(frozen=True)
class Case:
    name: str
    usual_size: int
    prepare: Prepare


def run(binary: Path, directory: Path, arguments: list[str]) -> str:
    """Returns the output of a command that must succeed. The empty PATH keeps `init` from pulling the image."""
    result = subprocess.run(
        [binary, *arguments], cwd=directory, env={"PATH": str(directory / "none")}, capture_output=True, text=True
    )
    if result.returncode != 0:
        sys.exit(f"kubesup {arguments[0]} exited with status {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def template(unit: str, before: str = "", after: str = "") -> Prepare:
    def prepare(_binary: Path, directory: Path, size: int) -> list[str]:
        (directory / "default.toml").write_text("port = 8080\n")
        (directory / "app.conf").write_text(before + unit * size + after)
        return ["render", "app.conf", "--no-render"]

    return prepare


def workloads(binary: Path, directory: Path, size: int) -> list[str]:
    """Writes workloads into one namespace. Each has its own ConfigMaps, Secret, Service and RBAC objects."""
    workload = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: app-0, namespace: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: app-0}}
  template:
    metadata:
      labels: {app: app-0}
      annotations:
        kubesup.dev/config: app-0-values
        kubesup.dev/secrets: app-0
        kubesup.dev/templates: app-0-templates
        kubesup.dev/service: app-0
        kubesup.dev/rollout: canary
    spec:
      serviceAccountName: app-0
      containers:
        - name: app
          image: example.invalid/app
          command: [kubesup, run, --, app]
          volumeMounts: [{name: kubesup, mountPath: /kubesup}]
      volumes: [{name: kubesup, emptyDir: {medium: Memory}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app-0-values, namespace: shop}
data: {values.toml: port = 8080}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app-0-templates, namespace: shop}
data: {app.conf: "listen {{cfg.port}} {{cfg.password}}"}
---
apiVersion: v1
kind: Secret
metadata: {name: app-0, namespace: shop}
stringData: {password: example}
---
apiVersion: v1
kind: Service
metadata: {name: app-0, namespace: shop}
spec: {selector: {app: app-0}, ports: [{port: 8080}]}
"""
    (directory / "one.yaml").write_text(workload)
    objects = workload + "---\n" + run(binary, directory, ["rbac", "-f", "one.yaml"])
    (directory / "all.yaml").write_text("---\n".join(objects.replace("app-0", f"app-{n}") for n in range(size)))
    (directory / "package" / "config").mkdir(parents=True)
    return ["check", "-f", "all.yaml", "--package", "package"]


def plain_workloads(_binary: Path, directory: Path, size: int) -> list[str]:
    """Writes workloads without kubesup. They name their command and their user, so no tool must read the image."""
    workload = """\
# The site.
apiVersion: apps/v1
kind: Deployment
metadata: {name: app-0}
spec:
  replicas: 3
  selector: {matchLabels: {tier: web, app: app-0}}
  template:
    metadata:
      labels: {tier: web, app: app-0}
    spec:
      containers:
        - name: app
          image: example.invalid/nginx
          command: [nginx, -g, daemon off;]
          securityContext: {runAsUser: 101}
          readinessProbe: {httpGet: {path: /, port: 8080}}
          volumeMounts: [{name: conf, mountPath: /etc/nginx/conf.d}]
      volumes: [{name: conf, configMap: {name: app-0}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: app-0}
data: {default.conf: "server { listen 8080; }"}
---
apiVersion: v1
kind: Service
metadata: {name: app-0}
spec: {selector: {tier: web, app: app-0}, ports: [{port: 8080}]}
"""
    (directory / "all.yaml").write_text("---\n".join(workload.replace("app-0", f"app-{n}") for n in range(size)))
    return ["adopt", "-f", "all.yaml", "--recipe", "nginx"]


def files(has_paths: bool) -> Prepare:
    def prepare(_binary: Path, directory: Path, size: int) -> list[str]:
        arguments = ["init", "project", *INIT_FLAGS]
        for number in range(size):
            path = Path(f"d{number // FILES_PER_DIRECTORY}", f"f{number}")
            (directory / path.parent).mkdir(exist_ok=True)
            (directory / path).write_text(f"{number}\n")
            arguments += ["--file", f"{path}=/etc/app/{path}" if has_paths else str(path)]
        return [*arguments, "--", "app", "d0/f0"]

    return prepare


CASES = [
    Case("render: expressions on separate lines", 49, template("port = {{cfg.port}}\n")),
    Case("render: expressions on one line", 49, template("{{cfg.port}} ")),
    Case(
        "render: blocks in a block", 16, template("{{#if cfg.port}}\n{{cfg.port}}\n{{/if}}\n", "{{#if 1}}", "{{/if}}")
    ),
    Case("render: tags that remove whitespace", 16, template("{{#if 1~}}\n{{cfg.port~}}\n{{/if~}}\n")),
    Case("render: backslashes", 200, template("\\")),
    Case("render: escaped braces", 500, template("\\{{ $value }}\n")),
    Case("check: workloads", 10, workloads),
    Case("adopt: workloads", 10, plain_workloads),
    Case("init: files", 100, files(has_paths=False)),
    Case("init: files with paths", 100, files(has_paths=True)),
]


def cpu_time_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(binary: Path, case: Case, size: int, runs: int) -> float:
    """Returns the lowest CPU time of the runs, in seconds."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        arguments = case.prepare(binary, directory, size)
        times = []
        for _ in range(runs):
            shutil.rmtree(directory / "project", ignore_errors=True)
            before = cpu_time_of_children()
            run(binary, directory, arguments)
            times.append(cpu_time_of_children() - before)
        return min(times)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path, help="the kubesup executable")
    parser.add_argument("--runs", type=int, default=3, help="the number of runs at each size (default: 3)")
    parser.add_argument("--only", default="", help="text that the name of a case must contain")
    options = parser.parse_args()
    print("| case | sizes | CPU time in ms | ratios |\n|---|---|---|---|")
    worst = 0.0
    for case in CASES:
        if options.only not in case.name:
            continue
        sizes = [case.usual_size * factor for factor in (1, 10, 100)]
        times = [measure(options.binary.resolve(), case, size, options.runs) for size in sizes]
        ratios = [larger / smaller for smaller, larger in pairwise(times)]
        worst = max(worst, *ratios)
        columns = [[f"{it:,}" for it in sizes], [f"{it * 1000:,.0f}" for it in times], [f"{it:.1f}" for it in ratios]]
        print(f"| {case.name} | {' | '.join(' / '.join(column) for column in columns)} |", flush=True)
    return int(worst > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())
