"""Queries a DNS server over TCP and UDP, each time from a new socket. Prints "ok ANSWER" or "failed CAUSE".

Usage: dns.py ADDRESS NAME [--repeat]
"""

import itertools
import socket
import struct
import sys
import time

address, name = sys.argv[1:3]
labels = b"".join(bytes([len(label)]) + label.encode() for label in [*name.split("."), ""])
# The header requests no recursion, so the server never contacts another host.
query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!2H", 1, 1)


# The kernel remembers the Pod of each UDP flow, and kube-proxy clears that only after the Pod has stopped serving. A
# random port would sometimes repeat a flow to a stopped Pod, with or without kubesup. Port 0 lets the kernel choose.
source_ports = itertools.cycle(range(10000, 30000) if "--repeat" in sys.argv else [0])


def ask(kind: socket.SocketKind) -> str:
    """Returns the address in the only record in the response."""
    length = struct.pack("!H", len(query)) if kind == socket.SOCK_STREAM else b""
    with socket.socket(type=kind) as client:
        if kind == socket.SOCK_DGRAM:
            client.bind(("", next(source_ports)))
        client.settimeout(5)
        client.connect((address, 53))
        client.sendall(length + query)
        response = client.recv(4096)[len(length) :]
    # The header counts the records in each section. Only some servers compress the name in the record.
    if response[6:12] != struct.pack("!3H", 1, 0, 0):
        raise OSError("the response does not have exactly one record")
    return socket.inet_ntoa(response[-4:])


while True:
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        try:
            print("ok", ask(kind), flush=True)
        except OSError as error:
            print("failed", time.strftime("%T"), kind.name, error, flush=True)
    if "--repeat" not in sys.argv:
        break
    time.sleep(0.1)
