"""The programs under test: how a user adds kubesup to each, and how a client learns which edit it has loaded."""

import re
import socket
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPResponse

# The directory to which kubesup writes the objects in the `files` setting.
FILES = "/kubesup/svc/app/files"

# Sends one request on a connection, and returns the name of the edit in the response.
Request = Callable[[socket.socket], str]


class InvalidResponse(Exception):
    """The program responded, but not with success."""


def find_edit(response: bytes) -> str:
    if match := re.search(rb"edit-([a-z0-9]+)", response):
        return match[1].decode()
    raise InvalidResponse("the response names no edit")


def http_get(path: str) -> Request:
    """Returns a client that requests a path."""

    def request(connection: socket.socket) -> str:
        connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        with HTTPResponse(connection) as response:
            response.begin()
            if response.status != 200:
                raise InvalidResponse(f"status {response.status}")
            return find_edit(response.read())

    return request


def nats_ping(connection: socket.socket) -> str:
    """Completes a client's handshake. The server's greeting advertises a host with the name of the edit.

    The client publishes nothing, because NATS 2.9 can lose a message during a reload, even without kubesup.
    """
    connection.sendall(b'CONNECT {"verbose": false}\r\nPING\r\n')
    with connection.makefile("rb") as stream:
        greeting = stream.readline()
        reply = next((line for line in stream if line.startswith((b"PONG", b"-ERR"))), b"")
    if not reply.startswith(b"PONG"):
        raise InvalidResponse(f"expected PONG, received {reply!r}")
    return find_edit(greeting)


def redis_config(connection: socket.socket) -> str:
    connection.sendall(b"CONFIG GET dbfilename\r\nQUIT\r\n")
    with connection.makefile("rb") as stream:
        return find_edit(stream.read())


@dataclass(frozen=True)
class Program:
    values: str
    """The name of the chart's values in the directory `programs`."""
    container: str
    executable: str
    """The image's entrypoint, which is also the name of the main process."""
    settings: dict[str, str]
    """The settings with which kubesup checks and reloads the program."""
    request: Request


NGINX = Program(
    values="nginx",
    container="nginx",
    executable="nginx",
    settings={
        "health-check": "http://:8080/ready",
        "check": f"nginx -t -c {FILES}/nginx.conf",
        "reconfigure": "signal:HUP",
        "reconfigure-confirm": "workers",
        "stop-signal": "QUIT",
    },
    request=http_get("/"),
)
HAPROXY = Program(
    values="haproxy",
    container="haproxy",
    executable="haproxy",
    settings={
        "health-check": "http://:8080/",
        "check": f"haproxy -c -f {FILES}/haproxy.cfg",
        "reconfigure": "signal:USR2",
        "reconfigure-confirm": "output:Loading success",
    },
    request=http_get("/"),
)
NATS = Program(
    values="nats",
    container="nats",
    executable="nats-server",
    settings={
        "health-check": "http://:8222/healthz",
        "check": f"nats-server -t -c {FILES}/nats.conf",
        "reconfigure": "signal:HUP",
        "reconfigure-confirm": "output:Reloaded server configuration",
    },
    request=nats_ping,
)
PROMETHEUS = Program(
    values="prometheus",
    container="prometheus",
    executable="prometheus",
    settings={
        "health-check": "http://:8080/-/ready",
        "check": f"promtool check config {FILES}/prometheus.yml",
        "reconfigure": "http://:8080/-/reload",
    },
    request=http_get("/api/v1/status/config"),
)
PROMETHEUS_TARGETS = Program(
    values="prometheus-targets",
    container="prometheus",
    executable="prometheus",
    settings={"health-check": "http://:8080/-/ready", "reconfigure": "none"},
    request=http_get("/api/v1/targets"),
)
REDIS = Program(
    values="redis",
    container="redis",
    executable="redis-server",
    settings={"health-check": "tcp://:8080", "reconfigure": "restart"},
    request=redis_config,
)
