"""Connects to an MQTT broker every 20 ms while a command runs, and prints the longest outage in milliseconds.

Fails if the command fails, or if the broker does not accept a client within 10 seconds afterward.

Usage: outage.py ADDRESS COMMAND...
"""

import socket
import subprocess
import sys
import time

CONNECT = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
ACCEPTED = b"\x20\x02\x00\x00"


def accepts() -> bool:
    try:
        with socket.create_connection((sys.argv[1], 1883), timeout=0.2) as client:
            client.sendall(CONNECT)
            return client.recv(len(ACCEPTED)) == ACCEPTED
    except OSError:
        return False


longest, last_success = 0.0, time.monotonic()
with subprocess.Popen(sys.argv[2:]) as command:
    while True:
        has_ended = command.poll() is not None
        if accepts():
            longest, last_success = max(longest, time.monotonic() - last_success), time.monotonic()
            if has_ended:
                break
        elif has_ended and time.monotonic() > last_success + 10:
            sys.exit("the broker accepts no client")
        time.sleep(0.02)
print(round(longest * 1000))
sys.exit(command.returncode)
