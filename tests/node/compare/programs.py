"""The programs under test: how a user adds kubesup to each, and how a client learns which edit it has loaded."""

import re
import socket
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPResponse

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


def nats_publish(connection: socket.socket) -> str:
    """Publishes a message, which the server maps to a subject with the name of the edit."""
    connection.sendall(b"CONNECT {}\r\nSUB * 1\r\nPUB question 0\r\n\r\n")
    with connection.makefile("rb") as stream:
        return find_edit(next((line for line in stream if line.startswith((b"MSG", b"-ERR"))), b""))


def redis_login(connection: socket.socket) -> str:
    connection.sendall(b"AUTH app secret\r\nCONFIG GET dbfilename\r\nQUIT\r\n")
    with connection.makefile("rb") as stream:
        response = stream.read()
    if not response.startswith(b"+OK"):
        raise InvalidResponse("the login failed")
    return find_edit(response)


@dataclass(frozen=True)
class Program:
    values: str
    """The name of the chart's values in the directory `programs`."""
    container: str
    executable: str
    """The image's entrypoint, which is also the name of the main process."""
    reload: dict[str, str]
    """The settings with which kubesup reloads the program."""
    request: Request


NGINX = Program(
    values="nginx",
    container="nginx",
    executable="nginx",
    reload={"check": "nginx -t", "reconfigure": "signal:HUP", "reconfigure-confirm": "workers"},
    request=http_get("/"),
)
HAPROXY = Program(
    values="haproxy",
    container="haproxy",
    executable="haproxy",
    reload={
        "check": "haproxy -c -f /etc/haproxy/haproxy.cfg",
        "reconfigure": "signal:USR2",
        "reconfigure-confirm": "output:Loading success",
    },
    request=http_get("/"),
)
NATS = Program(
    values="nats",
    container="nats",
    executable="nats-server",
    reload={
        "check": "nats-server -t -c /etc/nats/nats.conf",
        "reconfigure": "signal:HUP",
        "reconfigure-confirm": "output:Reloaded server configuration",
    },
    request=nats_publish,
)
PROMETHEUS = Program(
    values="prometheus",
    container="prometheus",
    executable="prometheus",
    reload={"check": "promtool check config /etc/prometheus/prometheus.yml", "reconfigure": "http://:8080/-/reload"},
    request=http_get("/api/v1/status/config"),
)
PROMETHEUS_TARGETS = Program(
    values="prometheus-targets",
    container="prometheus",
    executable="prometheus",
    reload={"reconfigure": "none"},
    request=http_get("/api/v1/targets"),
)
REDIS = Program(
    values="redis",
    container="redis",
    executable="redis-server",
    reload={"reconfigure": "restart"},
    request=redis_login,
)
