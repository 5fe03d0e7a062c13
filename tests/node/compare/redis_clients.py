"""Writes to a Redis group in the background, and measures outages and simultaneous writable members."""

import contextlib
import itertools
import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

import redis
from node import Pod
from redis.backoff import NoBackoff
from redis.retry import Retry

# The set to which each write adds a unique element.
KEY = "writes"
SOCKET_TIMEOUT = 2
# The seconds between two attempts of one writer.
INTERVAL = 0.2
# The second password has characters that are special to the shell or to redis.conf.
PASSWORDS = OLD_PASSWORD, NEW_PASSWORD = "first", r"""#a"b'c\n$d*`e"""
_elements = itertools.count()


@dataclass(frozen=True)
class Attempt:
    start: float
    end: float
    element: int
    is_acknowledged: bool


class Writer:
    """Calls `write` with a new element at an interval, from its creation until `stop`."""

    def __init__(self, name: str, write: Callable[[int], object], log: Callable[[str], None]) -> None:
        self.attempts: list[Attempt] = []
        self._name, self._write, self._log = name, write, log
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        previous = None
        while not self._stopping.wait(INTERVAL):
            start, element, error = time.monotonic(), next(_elements), None
            try:
                self._write(element)
            except (redis.RedisError, OSError) as cause:
                error = cause
            self.attempts.append(Attempt(start, time.monotonic(), element, is_acknowledged=error is None))
            if previous != repr(error):
                previous = repr(error)
                self._log(f"{self._name}: {error or 'writes succeed'}")

    def stop(self) -> None:
        if not self._thread.is_alive():
            raise RuntimeError(f"the writer {self._name} has crashed")
        self._stopping.set()
        self._thread.join()

    def works(self) -> bool:
        """Returns whether the last ten writes succeeded."""
        return sum(attempt.is_acknowledged for attempt in self.attempts[-10:]) == 10

    def failures(self, since: float) -> int:
        return sum(not attempt.is_acknowledged for attempt in self.attempts if attempt.end > since)

    def outage(self, since: float) -> float:
        """Returns the total length of the periods between two acknowledgments in which a write failed or took 1 s."""
        total = 0.0
        for previous, attempt in itertools.pairwise(self.attempts):
            is_down = not (previous.is_acknowledged and attempt.is_acknowledged) or attempt.end - attempt.start > 1
            if is_down and attempt.end > since:
                total += attempt.end - previous.end
        return total


def client_options(timeout: float = SOCKET_TIMEOUT) -> dict[str, object]:
    """Returns the options of a client that reports each failure, and sends no command before `log_in`."""
    return {
        "socket_timeout": timeout,
        "socket_connect_timeout": timeout,
        "retry": Retry(NoBackoff(), 0),
        "protocol": 2,
        "driver_info": None,
    }


def write_and_confirm(pool: redis.ConnectionPool, element: int, confirmed: set[int]) -> None:
    """Writes an element, and adds it to `confirmed` if a replica has received it. Disconnects after any error."""
    connection = pool.get_connection()
    try:
        connection.send_command("SADD", KEY, element)
        connection.read_response()
        # The write is acknowledged, even if this command fails.
        with contextlib.suppress(redis.RedisError):
            connection.send_command("WAIT", 1, 200)
            if connection.read_response() >= 1:
                confirmed.add(element)
    except redis.RedisError:
        connection.disconnect()
        raise
    finally:
        pool.release(connection)


def write_and_disconnect(client: redis.Redis, element: int) -> None:
    try:
        client.sadd(KEY, element)
    finally:
        client.connection_pool.disconnect()


def log_in(connection: redis.Connection) -> None:
    """Sets up a new connection with the first password that the server accepts."""
    connection.on_connect()
    # A refused password closes the connection. The next command opens it again, and must not call this function.
    connection.redis_connect_func = None
    try:
        for password in PASSWORDS:
            with contextlib.suppress(redis.ResponseError, redis.AuthenticationError):
                connection.send_command("AUTH", "default", password)
                connection.read_response()
                return
        connection.connect()
    finally:
        connection.redis_connect_func = log_in


def call(address: str | None, *command: object, port: int = 6379):
    """Runs one command on a new connection, and returns the reply."""
    if not address:
        raise redis.ConnectionError("the Pod has no address")
    connection = redis.Connection(address, port, decode_responses=True, redis_connect_func=log_in, **client_options())
    try:
        connection.send_command(*command)
        return connection.read_response()
    finally:
        connection.disconnect()


def write_from_node(pod: Pod | None, element: int) -> None:
    """Moves the calling thread to the Pod's node, where no partition can hide the Pod, and writes to the Pod."""
    if not pod or not pod.node:
        raise redis.ConnectionError("the Pod has no node")
    with open(f"/run/netns/{pod.node}") as namespace:
        os.setns(namespace)
    # The example disconnects its clients after a rejected write. The monitor must not cause that.
    if call(pod.address, "ROLE")[0] != "master":
        raise redis.ReadOnlyError("the member is a replica")
    call(pod.address, "SET", "monitor", element)


def overlap(monitors: list[Writer]) -> float:
    """Returns the seconds for which two members were writable.

    Two runs of successes overlap only if each has a write after one of the other, which excludes a quick failover.
    """

    def periods(monitor: Writer) -> list[tuple[Attempt, Attempt]]:
        runs = itertools.groupby(monitor.attempts, lambda attempt: attempt.is_acknowledged)
        return [(run[0], run[-1]) for run in (list(run) for is_acknowledged, run in runs if is_acknowledged)]

    total = 0.0
    for one, other in itertools.combinations(map(periods, monitors), 2):
        for (first, last), (other_first, other_last) in itertools.product(one, other):
            if first.end < other_last.start and other_first.end < last.start:
                total += min(last.end, other_last.end) - max(first.start, other_first.start)
    return total
