"""Connects 30 subscribers to NATS, runs a command, and publishes one message. Fails unless each subscriber gets it.

Usage: subscribers.py ADDRESS COMMAND...
"""

import socket
import subprocess
import sys
from typing import BinaryIO

COUNT = 30


def connect(request: bytes) -> BinaryIO:
    """Sends the request on a new connection, and returns the responses after the server has handled it."""
    client = socket.create_connection((sys.argv[1], 4222), timeout=10)
    client.sendall(b'CONNECT {"verbose":false}\r\n' + request + b"PING\r\n")
    responses = client.makefile("rb")
    if b"PONG\r\n" not in responses:
        sys.exit("the server has closed the connection")
    return responses


def receives(responses: BinaryIO) -> bool:
    try:
        return b"hello\r\n" in responses
    except OSError:
        return False


subscribers = [connect(b"SUB news 1\r\n") for _ in range(COUNT)]
subprocess.run(sys.argv[2:], check=True)
connect(b"PUB news 5\r\nhello\r\n")
received = sum(map(receives, subscribers))
print(f"{received} of {COUNT} subscribers got the message")
sys.exit(received != COUNT)
