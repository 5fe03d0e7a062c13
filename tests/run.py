#!/usr/bin/env python3
"""Runs the Rust tests of one tier, and ends with a summary line.

    tests/run.py test|test-exhaustive|test-system

A test belongs to the make target that its attribute names, as in `#[ignore = "needs root: run make test-system"]`.
A test without the attribute belongs to `make test`.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

TIERS = ["test", "test-exhaustive", "test-system", "soak"]
STOP_SIGNALS = [signal.SIGHUP, signal.SIGINT, signal.SIGTERM]
# The arguments of `support::temp_dir_in`.
TEMP_PARENTS = ["/tmp", "/dev/shm", "target/tmp"]
# The unit tests of these crates only compute.
COMPUTING = re.compile(r"kubesup_(election|lifecycle|render|rollout|service|settings|state)-")
# These black-box tests wait for a long time or share the browser. In the main queue, they would leave the CPUs idle.
WAITING = re.compile(
    "api_outage::|idle_group::|page::|demo_cluster::|openapi::schemathesis|secrecy::secret_in_program_output"
    "|signals::forwards_signals_to_group|unread_output::|success::edit_that_hangs_each_new_leader"
)


@dataclass
class Batch:
    """Tests that run in one process."""

    executable: Path
    package: Path
    tests: list[str]


@dataclass
class Queue:
    """Batches that run one after another, concurrently with the other queues."""

    threads: int
    batches: list[Batch] = field(default_factory=list)


class Run:
    """The process of a batch, and its output."""

    def __init__(self, queue: Queue) -> None:
        self.queue = queue
        self.batch = queue.batches.pop(0)
        self.output = ""
        self._printed = 0
        # Unlike a pipe, a file does not make the runner wait for a process that a failed test left behind.
        self._log = tempfile.TemporaryFile()
        options = [f"--test-threads={queue.threads}", "--include-ignored", "--exact"]
        self.process = subprocess.Popen(
            [self.batch.executable, *options, *self.batch.tests],
            cwd=self.batch.package,
            stdin=subprocess.DEVNULL,
            stdout=self._log,
            stderr=self._log,
            process_group=0,
        )

    def print_new_lines(self) -> None:
        descriptor = self._log.fileno()
        new = os.pread(descriptor, os.fstat(descriptor).st_size, self._printed)
        lines = new[: new.rfind(b"\n") + 1]
        self._printed += len(lines)
        text = lines.decode(errors="replace")
        self.output += text
        print(text, end="", flush=True)

    def passed(self) -> int:
        """Returns the number of tests that passed. If the process crashed, none count."""
        # A test that runs itself in a child process prints an earlier result.
        results = re.findall(r"^test result: \w+\. (\d+) passed", self.output, re.MULTILINE)
        return int(results[-1]) if results and self.process.returncode in (0, 101) else 0

    def failure(self) -> str | None:
        """Returns the report of the failed tests, unless every test ran and passed."""
        if self.process.returncode == 0 and self.passed() == len(self.batch.tests):
            return None
        details = self.output.partition("\nfailures:\n")[2] or self.output[-2000:]
        return f"{self.batch.executable.name} failed with status {self.process.returncode}:\n{details}"


def build() -> list[tuple[Path, Path]]:
    """Returns each test executable with the directory of its package."""
    # Selecting crates with `--package` would change the features of dependencies and rebuild them.
    command = ["cargo", "test", "--locked", "--workspace", "--no-run", "--message-format=json-render-diagnostics"]
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        sys.exit("cannot build the tests; see the errors above")
    return sorted(
        (Path(message["executable"]), Path(message["manifest_path"]).parent)
        for message in map(json.loads, result.stdout.splitlines())
        if message.get("executable") and message["profile"]["test"]
    )


def tiers_of(executable: Path) -> dict[str, str]:
    """Returns the tier of each test in an executable."""

    def find(pattern: str, *arguments: str) -> list:
        return re.findall(pattern, subprocess.check_output([executable, *arguments], text=True), re.MULTILINE)

    tiers = dict.fromkeys(find(r"^(\S+): test$", "--list"), "test")
    if ignored := find(r"^(\S+): test$", "--list", "--ignored"):
        # `--list` omits the reasons. A run that selects only ignored tests prints them, and runs nothing.
        targets = dict(find(r"^test (\S+) .*ignored, .*: run make (\S+)$", "--exact", *ignored))
        for test in ignored:
            if targets.get(test) not in TIERS:
                sys.exit(f'cannot find the tier of {test}: end its #[ignore] with ": run make {"|".join(TIERS)}"')
        tiers.update(targets)
    return tiers


def plan(tier: str) -> tuple[list[Queue], Counter]:
    """Returns the queues of a tier, and the number of tests in each tier."""
    # Do not lower the priority of a queue. Other work on the machine would starve it.
    main = Queue(int(os.environ.get("RUST_TEST_THREADS", 10)))
    waiting = Queue(5)
    computing = Queue(2)
    counts = Counter()
    for executable, package in build():
        tiers = tiers_of(executable)
        counts.update(tiers.values())
        tests = [test for test in tiers if tiers[test] == tier]
        if COMPUTING.match(executable.name):
            parts = [(computing, tests)]
        elif executable.name.startswith("black_box-"):
            slow = [test for test in tests if WAITING.search(test)]
            parts = [(waiting, slow), (main, [test for test in tests if test not in slow])]
        elif executable.name.startswith("library-"):
            # One long test would leave most threads of the main queue idle.
            parts = [(waiting, tests)]
        else:
            parts = [(main, tests)]
        for queue, part in parts:
            if part:
                queue.batches.append(Batch(executable, package, part))
    return [main, waiting, computing], counts


def run_all(queues: list[Queue]) -> list[Run]:
    """Runs every batch, and prints its output as it arrives."""
    running = [Run(queue) for queue in queues if queue.batches]
    finished = []
    try:
        while running:
            time.sleep(0.5)
            for run in list(running):
                has_exited = run.process.poll() is not None
                run.print_new_lines()
                if has_exited:
                    running.remove(run)
                    finished.append(run)
                    if run.queue.batches:
                        running.append(Run(run.queue))
    finally:
        for run in running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(run.process.pid, signal.SIGTERM)
    return finished


def kill_processes(directory: Path) -> bool:
    """Kills the processes that the tests started, in any process group. Returns whether it found one."""
    # The environment of a kubesup process with a token is unreadable.
    markers = {"environ": f"TEST_TEMP_PREFIX={directory.name}", "cmdline": f"--root\0{directory}"}
    found = False
    for pid in filter(str.isdigit, os.listdir("/proc")):
        for file, marker in markers.items():
            with contextlib.suppress(OSError):
                if os.fsencode(marker) in Path("/proc", pid, file).read_bytes():
                    os.kill(int(pid), signal.SIGKILL)
                    found = True
    return found


@contextlib.contextmanager
def temporary_directory() -> Iterator[None]:
    """Gives the tests their own `TMPDIR`. On exit, removes their remaining processes and files."""
    # The name is short because the path of a socket is limited to 107 bytes.
    directory = Path(tempfile.mkdtemp(prefix="kubesup-"))
    try:
        # Some tests switch to another user.
        directory.chmod(0o1777)
        os.environ.update(TMPDIR=str(directory), TEST_TEMP_PREFIX=directory.name)
        yield
    finally:
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        # A process that writes to a frozen volume cannot be killed.
        deadline = time.monotonic() + 30
        while kill_processes(directory) and time.monotonic() < deadline:
            time.sleep(0.1)
        paths = {directory, *(path for parent in TEMP_PARENTS for path in Path(parent).glob(f"{directory.name}*"))}
        unlock = ["-xdev", "-type", "d", "!", "-perm", "-700", "-exec", "chmod", "700", "{}", ";"]
        subprocess.run(["find", *paths, *unlock], check=False)
        subprocess.run(["rm", "-rf", "--one-file-system", *paths], check=False)


def main() -> None:
    if sys.argv[1:] not in (["test"], ["test-exhaustive"], ["test-system"]):
        sys.exit(__doc__)
    tier = sys.argv[1]
    for number in STOP_SIGNALS:
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    os.chdir(Path(__file__).resolve().parent.parent)
    started = time.monotonic()
    queues, counts = plan(tier)

    # Idle Go threads in kubectl and helm spin before they sleep, which takes CPU time from other tests.
    os.environ["GOMAXPROCS"] = "1"
    # The same default as in .cargo/config.toml, which only Cargo reads.
    os.environ.setdefault("GOGC", "400")
    # The tests start thousands of programs, and each would load the locale.
    os.environ.pop("LANG", None)
    with temporary_directory():
        runs = run_all(queues)

    # Repeat the failures, because a truncated log may show only its end.
    failures = [failure for run in runs if (failure := run.failure())]
    print("\n".join(failures))
    succeeded = bool(runs) and not failures
    others = ", ".join(f"make {other} ({counts[other]} tests)" for other in TIERS if other != tier)
    print(
        f"make {tier}: {'ok' if succeeded else 'FAILED'}. {sum(run.passed() for run in runs)} of {counts[tier]} tests "
        f"passed in {time.monotonic() - started:.0f} s. Not run: {others}, make test-node."
    )
    sys.exit(0 if succeeded else 1)


if __name__ == "__main__":
    main()
