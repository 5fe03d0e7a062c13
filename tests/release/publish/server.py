"""Serves HTTPS on loopback: a proxy for the real registry, and a model of the part of GitHub's API that gh uses.

The server communicates with the tests through files in its working directory:

    fault          "ACTION PATTERN". If "METHOD PATH" matches, the server responds with the HTTP status ACTION,
                   closes the connection (drop), or handles the request and kills the process group in "pid" (kill).
    requests       A log of "METHOD PATH CLIENT".
    reviewers      The type of the environment's protection rule.
    releases.json  The releases. Their files are in assets/.
"""

import http.client
import http.server
import itertools
import json
import os
import re
import signal
import ssl
import threading
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

REPOSITORY = f"/repos/{os.environ['GITHUB_REPOSITORY']}/"
IDS = itertools.count(1)
LOCK = threading.Lock()


def github(releases: list[dict], method: str, target: str, body: bytes) -> tuple[int, object]:
    """Applies a request to the releases, and returns the status and the body of the response."""
    url = urlsplit(target)
    by_id = {str(release["id"]): release for release in releases}
    match method, *url.path.removeprefix(REPOSITORY).strip("/").split("/"):
        case "POST", "graphql" if b"RepositoryFindRef" in body:
            return 200, {"data": {"repository": {"ref": {"id": "tag"}}}}
        case "GET", "environments", "release":
            return 200, {"protection_rules": [{"type": Path("reviewers").read_text().strip()}]}
        case "GET", "releases":
            return 200, releases
        case "HEAD", "releases", "tags", tag if any(r["tag_name"] == tag and not r["draft"] for r in releases):
            return 200, b""
        case "GET", "releases", "assets", number:
            return 200, Path("assets", number).read_bytes()
        case "POST", "releases":
            number = next(IDS)
            address = f"https://api.github.com{REPOSITORY}releases/{number}"
            fields = {"id": number, "url": address, "upload_url": f"{address}/assets{{?name,label}}", "assets": []}
            releases.append(json.loads(body) | fields | {"author": {"login": "github-actions[bot]"}})
            return 201, releases[-1]
        case "POST", "releases", number, "assets" if number in by_id:
            asset = {"id": next(IDS), "name": parse_qs(url.query)["name"][0]}
            Path("assets", str(asset["id"])).write_bytes(body)
            by_id[number]["assets"].append(asset)
            return 201, asset
        case "PATCH", "releases", number:
            by_id[number].update(json.loads(body))
            return 200, by_id[number]
        case "DELETE", "releases", number:
            releases.remove(by_id[number])
            return 204, b""
    return 404, {"message": "Not Found"}


class Handler(http.server.BaseHTTPRequestHandler):
    def serve(self) -> None:
        request = f"{self.command} {self.path}"
        with open("requests", "a") as log:
            print(request, self.headers["User-Agent"], file=log)
        body = self.read_body()
        action, _, pattern = Path("fault").read_text().strip().partition(" ")
        if not re.search(pattern, request):
            action = ""
        if action.isdigit():
            self.send_error(int(action))
            return
        status, headers, content = self.registry(body) if self.path.startswith("/v2/") else self.api(body)
        if action == "kill":
            os.killpg(int(Path("pid").read_text()), signal.SIGKILL)
        if action:
            return
        self.send_response(status)
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def read_body(self) -> bytes:
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        del self.headers["Transfer-Encoding"]
        chunks = []
        while not chunks or chunks[-1]:
            chunks.append(self.rfile.read(int(self.rfile.readline(), 16)))
            self.rfile.readline()
        return b"".join(chunks)

    def registry(self, body: bytes) -> tuple[int, list, bytes]:
        connection = http.client.HTTPConnection("127.0.0.1", 5000)
        headers = {name: ", ".join(self.headers.get_all(name)) for name in self.headers}
        connection.request(self.command, self.path, body, headers | {"X-Forwarded-Proto": "https"})
        response = connection.getresponse()
        del response.headers["Transfer-Encoding"]
        return response.status, response.getheaders(), response.read()

    def api(self, body: bytes) -> tuple[int, list, bytes]:
        with LOCK:
            releases = json.loads(Path("releases.json").read_text())
            status, content = github(releases, self.command, self.path, body)
            Path("releases.part").write_text(json.dumps(releases))
            Path("releases.part").replace("releases.json")
        if isinstance(content, bytes):
            return status, [("Content-Type", "application/octet-stream")], content
        return status, [("Content-Type", "application/json")], json.dumps(content).encode()


if __name__ == "__main__":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.crt", "server.key")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    server.serve_forever()
