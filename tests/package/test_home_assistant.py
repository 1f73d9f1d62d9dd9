"""The Home Assistant app's logins, and its calls to a stand-in for the Supervisor."""

from __future__ import annotations

import json
from base64 import b64encode
from hashlib import pbkdf2_hmac
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest

from distribution.home_assistant.run import announce, kv_logins, write_logins
from kvagents.mqtt.io.logins import PasswordFile

FIXTURES = Path(__file__).parents[1] / "fixtures"


@pytest.mark.slow
def test_logins_follow_the_options_and_generated_passwords_stay(tmp_path: Path) -> None:
    users = PasswordFile(tmp_path / "users")
    first = write_logins(tmp_path, [{"username": "plug", "password": "grün $HOME"}])
    assert users.check("plug", "grün $HOME".encode())
    assert write_logins(tmp_path, []) == first
    assert users.check("homeassistant", first["homeassistant"].encode())
    assert "plug" not in users.load()
    with pytest.raises(SystemExit, match="reserved"):
        write_logins(tmp_path, [{"username": "addons", "password": "x"}])


@pytest.mark.slow
def test_a_login_that_the_mosquitto_app_has_as_a_hash_still_works(tmp_path: Path) -> None:
    salt = bytes(range(16))
    salt_text, digest_text = (b64encode(data).decode() for data in (salt, pbkdf2_hmac("sha512", b"old", salt, 1000)))
    login = {"username": "plug", "password": f"PBKDF2$sha512$1000${salt_text}${digest_text}"}
    write_logins(tmp_path, [login | {"password_pre_hashed": True}])
    assert PasswordFile(tmp_path / "users").check("plug", b"old")
    with pytest.raises(SystemExit, match="'plug': the password is not hashed"):
        write_logins(tmp_path, [login | {"password": "plain", "password_pre_hashed": True}])


@pytest.mark.parametrize(
    ("folder", "without_grant"),
    [("replaced-mosquitto-1", []), ("replaced-mosquitto-2", ["homeassistant"])],
    ids=["moved by 1.0.0", "moved since commit 2d51797a"],
)
def test_the_mark_of_a_move_says_whether_all_logins_have_kv(folder: str, without_grant: list[str]) -> None:
    plug = {"username": "plug", "password": "x"}
    hass = {"username": "hass", "password": "x", "kv": True}
    assert kv_logins(FIXTURES / folder, [plug]) == without_grant
    assert kv_logins(FIXTURES / folder, [plug, hass]) == ["homeassistant", "hass"]


def test_the_broker_is_announced_even_if_another_app_provides_mqtt(capsys: pytest.CaptureFixture[str]) -> None:
    posted = {}

    class Supervisor(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            assert self.headers["Authorization"] == "Bearer token"
            posted[self.path] = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(200 if self.path == "/discovery" else 400)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Supervisor) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        announce(f"127.0.0.1:{server.server_port}", "token", {"homeassistant": "secret-1", "addons": "secret-2"})
        server.shutdown()
    assert posted["/discovery"]["service"] == "mqtt"
    assert posted["/discovery"]["config"]["password"] == "secret-1"
    assert posted["/services/mqtt"].keys() == {"host", "port", "ssl", "protocol", "username", "password"}
    logged = capsys.readouterr().err
    assert "cannot announce the broker at /services/mqtt: status 400" in logged
    assert "secret" not in logged
