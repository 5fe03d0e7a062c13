#!/usr/bin/env python3
"""Installs pinned tools into a cache outside the checkout, and prints the path of each on its own line.

    tests/tools/install.py PROGRAM...

The tools come from conda-forge and PyPI. A tool that has no package for this platform is compiled.

    TEST_TOOL_CACHE                   The cache. The default is $XDG_CACHE_HOME/kubesup or ~/.cache/kubesup.
    KUBEBUILDER_ASSETS              A directory with etcd and kube-apiserver. Every tool in it takes precedence.
    KUBECTL, HELM                   The executable to use for that tool.
    TEST_KUBERNETES=newest          Compiles the newest supported Kubernetes, regardless of the other variables.

A name such as helm@4 selects a second version of a tool, which the variables do not affect.

Compiling a tool usually requires Go. You can interrupt an installation, or delete the cache.

The default Kubernetes is the oldest supported version, which is KUBERNETES in this file. To update the newest version,
edit k8s.io/kubernetes and its staging modules in kubernetes/go.mod.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Callable
from pathlib import Path

HERE = Path(__file__).resolve().parent
# The oldest supported version.
KUBERNETES = "1.32.3"
COMPONENTS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"]
# The conda-forge package and version of each program, and other packages of that version.
# kubernetes-server depends on kubernetes-node.
PACKAGES = {
    **dict.fromkeys(COMPONENTS, ("kubernetes-server", KUBERNETES)),
    "kubectl": ("kubernetes-client", KUBERNETES),
    "etcd": ("etcd", "3.4.16"),
    "helm": ("kubernetes-helm", "3.19.0"),
    "helm@4": ("kubernetes-helm", "4.2.0"),
    # A compiler with the standard library for macOS.
    "rustc@macos": ("rust", "1.96.0", "rust-std-aarch64-apple-darwin"),
    # A root file system with an older C library than any that can build kubesup.
    "sysroot": (f"sysroot_linux-{os.uname().machine.removeprefix('x86_')}", "2.28"),
    "actionlint": ("actionlint", "1.7.12"),
    "biome": ("biome", "2.4.10"),
    "cargo-deny": ("cargo-deny", "0.19.0"),
    "cosign": ("cosign", "3.0.4"),
    "gh": ("gh", "2.102.0"),
    "lychee": ("lychee", "0.23.0"),
    "mdbook": ("mdbook", "0.5.2"),
    "ruff": ("ruff", "0.16.9"),
    "shellcheck": ("shellcheck", "0.11.0"),
    "skopeo": ("skopeo", "1.22.0"),
    "caddy": ("caddy", "2.11.2"),
    "mosquitto": ("mosquitto", "2.0.20"),
    "nginx": ("nginx", "1.31.1"),
    "postgres": ("postgresql", "18.6"),
    "traefik": ("traefik", "3.7.1"),
}
CONDA_CLIENT = "py-rattler==0.30.2"
REDIS_CLIENT = "redis==8.2.1"
# The architectures that conda-forge builds these packages for.
CONDA_MACHINES = ["x86_64", "aarch64", "ppc64le"]
# The exit status of conda.py if this platform has no package.
NO_PACKAGE = 69
NETWORK_FIX = "check the network, the proxy settings and the free disk space, and run the command again"


class InstallError(Exception):
    """The cause of a failed installation, and the fix."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


def cache() -> Path:
    """Returns the cache directory, which may not exist yet."""
    default = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kubesup"
    return Path(os.environ.get("TEST_TOOL_CACHE") or default).absolute()


def cached(name: str, create: Callable[[Path], None]) -> Path:
    """Returns a directory in the cache. Calls `create` to fill it, unless an earlier call finished."""
    directory = cache() / "tools" / name
    # Installed files contain their own paths, so the directory cannot be prepared elsewhere and renamed.
    marker = directory / ".complete"
    if marker.exists():
        return directory
    directory.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # If this process is killed, its child must hold the lock for as long as it writes.
        os.set_inheritable(lock.fileno(), True)
        if not marker.exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            create(directory)
            marker.touch()
    return directory


def run(command: list, fix: str) -> None:
    """Runs a command silently. If it fails, raises an error with its last line of output."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, close_fds=False)
    if result.returncode != 0:
        cause = result.stdout.strip().rpartition("\n")[2] or f"exit status {result.returncode}"
        raise InstallError(f"{cause}; {fix}", result.returncode)


def from_pypi(name: str, requirements: str) -> Path:
    """Returns the `bin` directory of a virtual environment with the packages of a requirements file."""

    def create(directory: Path) -> None:
        print(f"installing {name} from PyPI (first run only)", file=sys.stderr)
        run([sys.executable, "-m", "venv", directory], "install Python's venv module (Debian: python3-venv)")
        file = directory / "requirements.txt"
        file.write_text(requirements)
        # These variables would install the packages outside the virtual environment.
        unset = [f"--unset=PIP_{option}" for option in ("TARGET", "PREFIX", "ROOT", "USER")]
        pip = ["env", *unset, directory / "bin/python", "-m", "pip", "--disable-pip-version-check"]
        run([*pip, "install", "--no-cache-dir", "--requirement", file], NETWORK_FIX)

    # A virtual environment works only with the interpreter that created it.
    key = hashlib.sha256(f"{requirements} {sys.base_prefix} {sys.version}".encode()).hexdigest()[:12]
    return cached(f"{name}-{key}", create) / "bin"


def from_conda(program: str) -> Path | None:
    """Returns the path of a program from conda-forge, or None if this platform has no package."""
    package, version, *others = PACKAGES[program]
    machine = os.uname().machine
    if machine not in CONDA_MACHINES:
        return None

    def create(directory: Path) -> None:
        python = from_pypi("py-rattler", CONDA_CLIENT) / "python"
        print(f"installing {package} {version} from conda-forge (first run only)", file=sys.stderr)
        specifications = [f"{name}=={version}" for name in (package, *others)]
        run([python, "-B", HERE / "conda.py", directory, cache() / "repodata", *specifications], NETWORK_FIX)

    try:
        parent = {"sysroot": f"{machine}-conda-linux-gnu", "mosquitto": "sbin", "nginx": "sbin"}.get(program, "bin")
        return cached(f"{package}-{version}-{machine}", create) / parent / program.partition("@")[0]
    except InstallError as error:
        if error.status != NO_PACKAGE:
            raise
        print(f"conda-forge has no {package} {version} for this platform, so it is compiled", file=sys.stderr)
        return None


def from_go(package: str, version: str) -> Path:
    """Compiles a Go package, and returns the path of its program."""
    program = package.rpartition("/")[2]

    def create(directory: Path) -> None:
        print(f"compiling {program} {version} (first run only)", file=sys.stderr)
        command = ["env", f"GOBIN={directory}", "go", "install", f"{package}@v{version}"]
        run(command, "install Go, and check the network")

    return cached(f"{program}-{version}", create) / program


def from_source(program: str) -> Path:
    """Compiles a program, and returns its path."""
    version = PACKAGES[program][1]
    if program == "actionlint":
        return from_go("github.com/rhysd/actionlint/cmd/actionlint", version)
    if program in ("cargo-deny", "lychee", "mdbook"):
        command = [HERE / "cargo-install.sh", program, version]
    elif program in (*COMPONENTS, "etcd", "helm", "kubectl"):
        command = [HERE / "kubernetes/build.sh", program]
    else:
        raise InstallError("conda-forge has no package for this platform; use amd64 or arm64")
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        # The script has printed the cause.
        sys.exit(1)
    return Path(result.stdout.strip())


def from_environment(program: str) -> Path | None:
    """Returns the executable that the user chose for a program, if any."""
    variable = program.upper()
    if program in ("kubectl", "helm") and (chosen := os.environ.get(variable)):
        if path := shutil.which(chosen):
            return Path(path).absolute()
        raise InstallError(f"{variable}={chosen} is not an executable; correct or unset the variable")
    if assets := os.environ.get("KUBEBUILDER_ASSETS"):
        if path := shutil.which(program, path=assets):
            return Path(path).absolute()
        if program in ("etcd", "kube-apiserver"):
            raise InstallError(f"KUBEBUILDER_ASSETS={assets} does not contain it; correct or unset the variable")
    return None


def install(program: str) -> Path:
    """Returns the path of a program, and installs it if necessary."""
    if program == "schemathesis":
        return from_pypi(program, (HERE / "openapi/requirements.txt").read_text()) / program
    if program == "redis-py":
        # The path of a library is the directory for PYTHONPATH.
        return Path(sysconfig.get_path("purelib", "venv", {"base": from_pypi(program, REDIS_CLIENT).parent}))
    if program == "krew":
        return from_go("sigs.k8s.io/krew/cmd/krew", "0.4.3")
    if program not in PACKAGES:
        raise InstallError(f"unknown program; expected one of {', '.join(PACKAGES)}, krew, redis-py or schemathesis")
    kubernetes = os.environ.get("TEST_KUBERNETES") or "oldest"
    if kubernetes not in ("oldest", "newest"):
        raise InstallError(f'invalid TEST_KUBERNETES "{kubernetes}": expected oldest or newest')
    if kubernetes == "newest" and program in [*COMPONENTS, "etcd", "kubectl"]:
        return from_source(program)
    return from_environment(program) or from_conda(program) or from_source(program)


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    for program in sys.argv[1:]:
        try:
            path = install(program)
            if not path.exists():
                raise InstallError(f"{path} does not exist; delete {cache() / 'tools'}, and run the command again")
            print(path)
        except InstallError as error:
            sys.exit(f"cannot install {program}: {error}")
        except OSError as error:
            sys.exit(f"cannot install {program}: {error}; set TEST_TOOL_CACHE to a writable directory")
        except KeyboardInterrupt:
            sys.exit(130)


if __name__ == "__main__":
    main()
