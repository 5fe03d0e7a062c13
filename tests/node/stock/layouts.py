"""Describes how a user runs each image, and how a client learns which edit its program has loaded."""

import socket
import time
from dataclasses import dataclass, replace
from pathlib import PurePath

from programs import InvalidResponse, find_edit


@dataclass(frozen=True)
class Exchange:
    """A request in two parts. The program cannot complete its response before the second part."""

    start: bytes
    end: bytes
    success: bytes
    """A part of every successful response."""
    is_graceful: bool
    """Whether the program completes the request after the image's stop signal."""

    def fast(self, connection: socket.socket) -> str:
        return self._finish(connection, self.start + self.end)

    def slow(self, connection: socket.socket) -> str:
        connection.sendall(self.start)
        # To test the stop signal, the request must outlast the drain delay of 3 seconds.
        time.sleep(6 if self.is_graceful else 1)
        try:
            return self._finish(connection, self.end)
        except OSError as error:
            if self.is_graceful:
                raise InvalidResponse(f"the request was cut: {error}") from error
            raise

    def _finish(self, connection: socket.socket, rest: bytes) -> str:
        connection.sendall(rest)
        with connection.makefile("rb") as stream:
            response = stream.read()
        if not response:
            raise ConnectionError("the connection closed without a response")
        if self.success not in response:
            raise InvalidResponse(repr(response[:200]))
        return find_edit(response)


UPLOAD = Exchange(b"POST / HTTP/1.0\r\nContent-Length: 2\r\n\r\na", b"b", b" 200 OK", is_graceful=True)
HEADERS = Exchange(b"GET / HTTP/1.0\r\n", b"\r\n", b" 200 OK", is_graceful=True)
# Redis and Mosquitto close their connections when they stop, so only the drain delay protects a request.
WRITE = Exchange(b"SET key ", b"value\r\nCONFIG GET dbfilename\r\nQUIT\r\n", b"+OK\r\n*2", is_graceful=False)
# MQTT 5's CONNECT without a client ID, PINGREQ and DISCONNECT. The broker assigns an ID, and sends PINGRESP.
PING = Exchange(
    b"\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c", b"\x00\x00\x00\xc0\x00\xe0\x00", b"\xd0\x00", is_graceful=False
)


@dataclass(frozen=True)
class Layout:
    image: str
    path: str
    """The file that the program reads."""
    port: int
    exchange: Exchange
    process: str
    uid: int
    """The user of the processes that serve requests."""
    starts_as_root: bool = True
    pod_security: str = "baseline"
    template: str = ""
    """The file in `templates`, if its name differs from that in `path`."""
    kind: str = "deployment"
    replicas: int = 3
    """The expected number of Pods."""
    flags: tuple[str, ...] = ()
    reload: tuple[str, ...] = ()
    """The flags that select a recipe and adapt it. Without them, the project has none, and an edit restarts it."""
    health_check: str = ""
    """The health check for `--file`. The default requests / over HTTP."""
    command: tuple[str, ...] = ()
    """Replaces the image's entrypoint and command."""
    warnings: tuple[str, ...] = ()
    """A part of each warning that `init` prints."""
    snapshot: str = ""
    """The file to which the first release saves its data."""
    has_own_site: bool = False
    """Whether the program must also serve the site from the image's /etc/nginx/conf.d."""

    @property
    def file(self) -> str:
        return PurePath(self.path).name


NGINX = Layout(
    "nginx",
    "/etc/nginx/conf.d/default.conf",
    80,
    HEADERS,
    process="nginx",
    uid=101,
    reload=("--recipe=nginx",),
)

LAYOUTS = {
    "nginx": NGINX,
    "httpd": Layout(
        "httpd",
        "/usr/local/apache2/conf/httpd.conf",
        80,
        UPLOAD,
        process="httpd",
        uid=33,
        reload=("--recipe=httpd",),
    ),
    "haproxy": Layout(
        "haproxy",
        "/usr/local/etc/haproxy/haproxy.cfg",
        8080,
        UPLOAD,
        process="haproxy",
        uid=99,
        starts_as_root=False,
        flags=("--port=8080",),
        reload=("--recipe=haproxy",),
    ),
    "redis": Layout(
        "redis",
        "/usr/local/etc/redis/redis.conf",
        6379,
        WRITE,
        process="redis-server",
        uid=999,
        health_check="exec:redis-cli ping",
        command=("docker-entrypoint.sh", "redis-server", "/usr/local/etc/redis/redis.conf"),
        flags=("--storage=none",),
        snapshot="/data/edit-t1v1.rdb",
    ),
    "mosquitto": Layout(
        "eclipse-mosquitto",
        "/mosquitto/config/mosquitto.conf",
        1883,
        PING,
        process="mosquitto",
        uid=1883,
        # The tests need the image's own user. They observe each edit in auto_id_prefix, for which the recipe restarts.
        reload=("--recipe=mosquitto", "--user=0", "--restart-if-changed=settings: listener"),
        flags=("--kind=deployment", "--replicas=3", "--storage=none"),
        health_check="tcp://pod-ip:1883",
        snapshot="/mosquitto/data/mosquitto.db",
    ),
    "static": Layout(
        "static",
        "/etc/server/server.conf",
        8080,
        UPLOAD,
        process="server",
        uid=65532,
        starts_as_root=False,
        pod_security="restricted",
    ),
    "unprivileged": replace(
        NGINX,
        image="unprivileged",
        path="/etc/nginx/conf.d/site.conf",
        port=8080,
        starts_as_root=False,
        pod_security="restricted",
        has_own_site=True,
    ),
    "shell": replace(NGINX, image="shell"),
}
