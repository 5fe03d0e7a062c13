"""Sends requests to a Service at a fixed rate, and to each of its Pods. Every request has its own connection."""

import ipaddress
import itertools
import random
import socket
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from http.client import HTTPException

from node import Pod
from programs import InvalidResponse, Request

PORT = 8080
REQUESTS_PER_SECOND = 10
# Each Pod gets one direct request for this many requests through the Service.
POD_INTERVAL = 4
# A busy machine delays a response, which must not count as a failure.
TIMEOUT = 20
# The source addresses are in the cluster's network, so kube-proxy does not translate them. No Pod uses them.
SOURCE_NETWORK = "10.244.128.0/17"
# Each client takes its own. The order is random, because a previous comparison on the node may have left connections.
_source_addresses = list(ipaddress.ip_network(SOURCE_NETWORK).hosts())
random.shuffle(_source_addresses)


@dataclass(frozen=True)
class Response:
    edit: str | None = None
    """The edit that the program reported, or None if the request failed."""
    error: str = ""
    is_rejection: bool = False
    """Whether the program itself responded with the error."""

    def __str__(self) -> str:
        return self.edit or f"an error ({self.error})"


class Client:
    def __init__(self, request: Request, port: int = PORT) -> None:
        self._request = request
        self._server_port = port
        self._source = str(_source_addresses.pop())
        # An unanswered SYN stays in conntrack for two minutes. If the kernel chose its source port again, that request
        # would follow the old entry and fail, although every endpoint of the Service works.
        self._ports = itertools.cycle(range(20000, 65536))

    def connect(self, address: str, timeout: float = TIMEOUT) -> socket.socket:
        source = (self._source, next(self._ports))
        return socket.create_connection((address, self._server_port), timeout, source)

    def request(self, address: str | None, timeout: float = TIMEOUT, request: Request | None = None) -> Response:
        """Sends the program's usual request, or another one."""
        if address is None:
            return Response(error="no address")
        try:
            with self.connect(address, timeout) as connection:
                return Response(edit=(request or self._request)(connection))
        except InvalidResponse as error:
            return Response(error=str(error), is_rejection=True)
        except (OSError, HTTPException) as error:
            return Response(error=str(error))


class Load:
    """Runs in the background from its creation until `stop`. A slow response does not delay the next request."""

    def __init__(
        self,
        client: Client,
        service: str,
        pods: Callable[[], list[Pod]],
        log: Callable[[str], None],
        rate: int = REQUESTS_PER_SECOND,
    ) -> None:
        self.is_outage = False
        """Whether the scenario itself is causing errors. Requests that start meanwhile are counted separately."""
        self.responses: list[Response] = []
        self.outage_responses: list[Response] = []
        self.failure_times: list[float] = []
        """The monotonic time at which each failed request to the Service began."""
        self.edits: dict[str, set[str]] = defaultdict(set)
        """The edits that each Pod has served, by UID."""
        self.disrupted: set[str] = set()
        """The UIDs of the Pods that failed a request after they had served one, and before their deletion."""
        self._client, self._service, self._pods, self._log = client, service, pods, log
        self._rate = rate
        self._latest: dict[str, Response] = {}
        self._stopping = threading.Event()
        self._executor = ThreadPoolExecutor(max_workers=256)
        self._thread = threading.Thread(target=self._send, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Waits for the pending responses."""
        self._stopping.set()
        self._thread.join()
        self._executor.shutdown()

    def is_running(self) -> bool:
        return self._thread.is_alive()

    def _send(self) -> None:
        for count in itertools.count():
            if self._stopping.wait(1 / self._rate):
                return
            self._executor.submit(self._request_service)
            if count % POD_INTERVAL == 0:
                for pod in self._pods():
                    if pod.address:
                        self._executor.submit(self._request_pod, pod, has_served=bool(self.edits[pod.uid]))

    def _request_service(self) -> None:
        started = time.monotonic()
        response = self._client.request(self._service)
        # An outage also fails the requests that are in flight when it begins.
        responses = self.outage_responses if self.is_outage else self.responses
        responses.append(response)
        if not response.edit:
            self.failure_times.append(started)
            self._log(f"the Service responded with {response}")

    def _request_pod(self, pod: Pod, has_served: bool) -> None:
        response = self._client.request(pod.address)
        if response.edit:
            self.edits[pod.uid].add(response.edit)
        elif has_served and pod.uid in (current.uid for current in self._pods()):
            self.disrupted.add(pod.uid)
        if self._latest.get(pod.uid) != response:
            self._latest[pod.uid] = response
            self._log(f"{pod.name} responds with {response}")
