"""Provides a backend for nginx, and the clients that notice if nginx closes a connection or loses its cache."""

import contextlib
import socket
import threading
import time
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# The node's address in node.sh, which Pods can reach.
NODE_ADDRESS = "192.168.199.1"
UPGRADE = "Connection: upgrade\r\nUpgrade: websocket\r\n"
# During an outage, the backend responds to health checks only at multiples of this many seconds. All Pods then reach
# their threshold at the same moment, before they can learn of each other's failures.
FAILURE_INTERVAL = 3


class Backend(ThreadingHTTPServer):
    """Serves pages and counts them. After a WebSocket upgrade, it echoes the bytes, which nginx does not parse."""

    def __init__(self) -> None:
        super().__init__((NODE_ADDRESS, 0), BackendHandler)
        self.pages_served = 0
        self.is_down = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def address(self) -> str:
        return f"{NODE_ADDRESS}:{self.server_address[1]}"

    def server_bind(self) -> None:
        # The method of the base class queries DNS, which the node lacks.
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class BackendHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.close_connection = True
        if self.headers["Upgrade"]:
            self.wfile.write(f"HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}\r\n".encode())
            with contextlib.suppress(ConnectionError):
                while data := self.connection.recv(1024):
                    self.wfile.write(data)
        elif self.server.is_down:
            time.sleep(FAILURE_INTERVAL - time.monotonic() % FAILURE_INTERVAL)
            with contextlib.suppress(ConnectionError):
                self.wfile.write(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n")
        else:
            self.server.pages_served += 1
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\npage")


def get(connection: socket.socket, path: str, headers: str = "") -> int:
    """Sends a request, returns the status of the response, and leaves the connection open."""
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: app\r\n{headers}\r\n".encode())
    with HTTPResponse(connection) as response:
        response.begin()
        response.read()
        return response.status


def websocket_works(connection: socket.socket) -> bool:
    try:
        connection.sendall(b"?")
        return connection.recv(1) == b"?"
    except OSError:
        return False


def keep_alive_works(connection: socket.socket) -> bool:
    try:
        return get(connection, "/") == HTTPStatus.OK
    except OSError, HTTPException:
        return False
