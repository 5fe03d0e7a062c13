"""Sends about 20 requests per second, each on a new connection. Prints "ok BODY" or "failed CAUSE" for each request.

Usage: load.py ADDRESS
"""

import sys
import time
from http.client import HTTPException
from urllib.request import urlopen

while True:
    try:
        with urlopen(f"http://{sys.argv[1]}/", timeout=5) as response:
            result = "ok " + response.readline().decode(errors="replace").strip()
    except (OSError, HTTPException) as error:
        result = f"failed {error}"
    print(result, flush=True)
    time.sleep(0.05)
