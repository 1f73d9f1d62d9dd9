"""Radicale and Xandikos on the loopback interface, each with an empty calendar called Family."""

import subprocess
import sys
import time
from contextlib import contextmanager

import httpx2

from kvagents.cal import ics
from kvagents.framework.machine import Machine
from kvagents.framework.toolbox.origins import parse_allowed
from kvnode.testing.processes import free_port

MKCALENDAR = """<c:mkcalendar xmlns="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav">
<set><prop><displayname>Family</displayname></prop></set></c:mkcalendar>"""


class Dav:
    """`phone` is another client of the calendar."""

    def __init__(self, kind, folder):
        port = free_port()
        self.host, self.url = f"127.0.0.1:{port}", f"http://127.0.0.1:{port}/"
        self.machine = Machine(folder, folder / "secrets.yaml", {"allow": parse_allowed(self.host)})
        self.machine.secrets.touch(0o600)
        self.machine.secrets.write_text(f"{self.host}: {{password: s3cret}}")
        (folder / "users").write_text("me:s3cret")
        home, options = {
            "radicale": (
                "me",
                "--config= --auth-type=htpasswd --auth-htpasswd-filename=users --auth-htpasswd-encryption=plain "
                f"--storage-filesystem-folder=dav --logging-level=error --hosts={self.host}",
            ),
            "xandikos": ("user/calendars", f"serve -d dav --state-dir state --autocreate -l 127.0.0.1 -p {port}"),
        }[kind]
        self._command, self._folder = [sys.executable, "-m", kind, *options.split()], folder
        self.phone = httpx2.Client(base_url=f"{self.url}{home}/f1/", auth=("me", "s3cret"), trust_env=False, timeout=60)

    def start(self):
        self._process = subprocess.Popen(self._command, cwd=self._folder)
        while self._process.poll() is None:
            try:
                return self.phone.options(self.url)
            except httpx2.TransportError:
                time.sleep(0.1)
        raise AssertionError("the server did not start")

    def kill(self):
        self._process.kill()
        self._process.wait()

    def put(self, name, text):
        self.phone.put(name, content=ics.encode(text), headers={"content-type": "text/calendar"}).raise_for_status()


@contextmanager
def serving(kind, folder):
    dav = Dav(kind, folder)
    with dav.phone:
        try:
            dav.start()
            headers = {"content-type": "application/xml"}
            dav.phone.request("MKCALENDAR", "", content=MKCALENDAR, headers=headers).raise_for_status()
            yield dav
        finally:
            dav.kill()
