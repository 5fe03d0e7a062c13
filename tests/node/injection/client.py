"""Sends requests to a Service and to each of its Pods, with a new connection for each request.

Usage: client.py PROGRAM SERVICE_ADDRESS PODS_FILE

PODS_FILE lists the addresses of the Pods, and can change. For each request, the client prints "service" or the Pod's
address, and then the edit that the program reported, or "failed" and the cause.
"""

import itertools
import os
import re
import socket
import struct
import sys
import threading
import time
from http.client import HTTPException, HTTPResponse
from pathlib import Path

program, service, pods_file = sys.argv[1:]


def http_get(connection, path):
    connection.sendall(b"GET %s HTTP/1.0\r\n\r\n" % path)
    with HTTPResponse(connection) as response:
        response.begin()
        if response.status != 200:
            raise ValueError(f"status {response.status}")
        return response.read()


def postgres_exchange(stream, kind, body):
    """Sends a message, and returns the bodies of the responses up to ReadyForQuery."""
    stream.write(kind + struct.pack("!I", len(body) + 4) + body)
    stream.flush()
    response = b""
    while kind != b"Z":
        kind, length = struct.unpack("!cI", stream.read(5))
        response += stream.read(length - 4)
        if kind == b"E":
            raise ValueError(response[-80:])
    return response


def request(address, source):
    with socket.socket() as connection, connection.makefile("rwb") as stream:
        # Connections to other addresses use the same source ports.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        connection.settimeout(10)
        connection.bind(source)
        connection.connect((address, 8080))
        if program == "pgbouncer":
            # The admin console needs no database. If a typo resets the settings, the edit disappears from the response.
            postgres_exchange(stream, b"", b"\0\3\0\0user\0app\0database\0pgbouncer\0\0")
            response = postgres_exchange(stream, b"Q", b"SHOW CONFIG\0")
        else:
            response = http_get(connection, b"/api/v1/rules" if program == "prometheus" else b"/")
    edit = re.search(rb"edit-([a-z]+)", response)
    if not edit:
        raise ValueError("the response names no edit")
    return edit[1].decode()


def poll(name, address, source, interval):
    # An unanswered SYN, such as one to a deleted Pod, stays in conntrack for two minutes. If the kernel chose its
    # source port again, that request would follow the old entry and fail, although every endpoint of the Service works.
    for port in itertools.cycle(range(1024, 65536)):
        try:
            result = request(address, (source, port))
        except (OSError, HTTPException, ValueError, struct.error) as error:
            result = f"failed at {time.strftime('%T')}: {error}"
        # A request to a deleted Pod can time out during a later measurement.
        if address != service and address not in pods:
            return
        os.write(1, f"{name} {result}\n".encode())
        time.sleep(interval)


# With one source address, a direct connection could collide with a connection that the Service sent to the same Pod.
threading.Thread(target=poll, args=("service", service, "10.244.0.252", 0.05), daemon=True).start()
pods = set()
while True:
    previous, pods = pods, set(Path(pods_file).read_text().split())
    for pod in pods - previous:
        threading.Thread(target=poll, args=(pod, pod, "10.244.0.253", 0.25), daemon=True).start()
    time.sleep(0.25)
