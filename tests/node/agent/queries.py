"""Queries the DNS servers of the three nodes ten times a second, until it is killed.

Usage: queries.py NAME=PORT...

Prints "NAME node-N ANSWER TIME" for each query. The answer is an address, or "failed" after an error or two seconds.
"""

import os
import socket
import struct
import sys
import threading
import time

# The header requests no recursion, so the server never contacts another host.
QUERY = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + b"\3app\7example\0" + struct.pack("!2H", 1, 1)


def ask(address: str, port: int) -> str:
    """Returns the address in the only record in the response."""
    # Each new source port can reach another of the servers that share the port.
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(2)
        try:
            client.connect((address, port))
            client.send(QUERY)
            # The response repeats the query, and a record has 12 bytes before its data.
            return socket.inet_ntoa(client.recv(4096)[len(QUERY) + 12 :])
        except OSError:
            return "failed"


def repeat(name: str, port: int, node: int) -> None:
    while True:
        answer = ask(f"192.168.199.1{node}", port)
        os.write(1, f"{name} node-{node} {answer} {time.time():.0f}\n".encode())
        time.sleep(0.1)


for server in sys.argv[1:]:
    name, port = server.split("=")
    for node in 1, 2, 3:
        threading.Thread(target=repeat, args=(name, int(port), node)).start()
