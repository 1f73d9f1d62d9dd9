"""The examples of the guide to access from outside, with the real Caddy, nginx and WireGuard."""

from __future__ import annotations

import json
import re
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

import pytest

from kvhouse.planning.options import listens
from kvnode.cli.processes.ports import free_port
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

GUIDE = (Path(__file__).parents[2] / "docs/how-to/from-outside.md").read_text()
NAME = "home.example"


def example(title: str) -> str:
    return re.search(rf'title="{re.escape(title)}"\n(.*?)```', GUIDE, re.DOTALL)[1]


def write_open_house(house: RealHouse) -> None:
    """The page listens as in a house with an address."""
    servers = {name: {"listen": f"127.0.0.1:{port}"} for name, port in house.ports.items()}
    servers["web"] = {"listen": f"0.0.0.0:{house.ports['web']}", "host": NAME}
    house.write(f"hosts: {json.dumps({'house': servers})}\n")


def get(port: int, path: str, headers: dict[str, str], context: ssl.SSLContext | None = None) -> tuple[int, str]:
    with closing(HTTPConnection(NAME, port)) as connection:
        connection.sock = socket.create_connection(("127.0.0.1", port), 60)
        if context is not None:
            connection.sock = context.wrap_socket(connection.sock, server_hostname=NAME)
        connection.request("GET", path, headers=headers)
        with connection.getresponse() as reply:
            return reply.status, reply.read().decode()


@contextmanager
def running(*command: object, **more) -> Iterator[subprocess.Popen]:
    with subprocess.Popen(list(map(str, command)), **more) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.mark.slow
def test_an_open_page_takes_plain_http_from_its_machine_and_explains_an_unknown_name(real_house: RealHouse) -> None:
    write_open_house(real_house)
    with real_house.up():
        port = real_house.ports["web"]
        assert get(port, "/", {})[0] == 200
        assert get(port, "/api/v1/status", {})[0] == 401
        status, text = get(port, "/", {"Host": "other.example", "Accept": "text/html"})
        assert status == 421
        assert text.startswith("unknown host name")
        assert "web: {host: other.example}" in text


@pytest.mark.proof
@pytest.mark.parametrize("proxy", [pytest.param(name, marks=pytest.mark.needs(name)) for name in ("caddy", "nginx")])
def test_the_page_works_behind_a_proxy(real_house: RealHouse, proxy: str) -> None:
    root, port = real_house.root, free_port()
    certificate, key = root / "fullchain.pem", root / "privkey.pem"
    subject = ("-subj", f"/CN={NAME}", "-addext", f"subjectAltName=DNS:{NAME}", "-keyout", key, "-out", certificate)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject], check=True)
    if proxy == "caddy":
        site = example("/etc/caddy/Caddyfile").replace(" {", f":{port} {{\n\tbind 127.0.0.1\n\ttls {certificate} {key}")
        local = "admin off\nauto_https disable_redirects\nocsp_stapling off\nservers {\nprotocols h1 h2\n}"
        text = f"{{\n{local}\n}}\n{site}"
        command = ("caddy", "run", "--adapter=caddyfile", "--config")
    else:
        site = example("/etc/nginx/conf.d/kvnode.conf").replace("443", f"127.0.0.1:{port}")
        site = site.replace(f"/etc/letsencrypt/live/{NAME}", str(root))
        text = f"daemon off; pid {root}/nginx.pid; events {{}} http {{ access_log off; {site} }}"
        command = ("nginx", "-e", "stderr", "-c")
    (root / "proxy.conf").write_text(text.replace("27580", str(real_house.ports["web"])))
    write_open_house(real_house)
    with real_house.up(), running(*command, root / "proxy.conf", env=real_house.env):
        wait_for(lambda: listens(("127.0.0.1", port)), proxy)
        context = ssl.create_default_context(cafile=certificate)
        token = (root / "kvnode/admin/login-link").read_text().strip().partition("#login=")[2]
        login = {"Authorization": f"Bearer {token}", "Origin": f"https://{NAME}:{port}"}
        assert get(port, "/", {}, context)[0] == 200
        assert get(port, "/api/v1/status", {}, context)[0] == 401
        assert get(port, "/api/v1/status", login, context)[0] == 200
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
        upgrade["Sec-WebSocket-Key"] = "dGhlIHNhbXBsZSBub25jZQ=="
        assert get(port, "/api/v1/socket", login | upgrade, context)[0] == 101


@pytest.mark.proof
@pytest.mark.needs("unshare", "ip", "wg", "wg-quick", "wireguard-go", "curl")
def test_a_phone_opens_the_page_through_wireguard(real_house: RealHouse) -> None:
    """Host and phone are two network namespaces with one cable between them."""
    root = real_house.root

    def inside(place: subprocess.Popen, script: str) -> str:
        command = ["nsenter", f"--target={place.pid}", "--net", "--mount", "sh", "-ec", script]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()

    with ExitStack() as stack:
        start = (
            "unshare",
            "--net",
            "--mount",
            "sh",
            "-c",
            "mount -t tmpfs none /run; ip link set lo up; echo; exec cat",
        )
        host, phone = (stack.enter_context(running(*start, stdin=-1, stdout=-1)) for _ in range(2))
        for place in (host, phone):
            place.stdout.readline()
        inside(host, f"ip link add wan type veth peer name wan netns {phone.pid}")
        texts = {"wg0": example("/etc/wireguard/wg0.conf"), "phone": example("phone.conf").replace(NAME, "192.0.2.1")}
        for side in ("HOST", "PHONE"):
            private, public = inside(host, 'key=$(wg genkey); echo "$key"; echo "$key" | wg pubkey').split()
            for name, text in texts.items():
                texts[name] = text.replace(f"{side}-PRIVATE-KEY", private).replace(f"{side}-PUBLIC-KEY", public)
        for number, (place, name) in enumerate(((host, "wg0"), (phone, "phone")), 1):
            (root / f"{name}.conf").write_text(texts[name])
            inside(place, f"ip address add 192.0.2.{number}/24 dev wan; ip link set wan up")
            inside(place, f"wg-quick up {root}/{name}.conf >&2")
            stack.callback(inside, place, f"wg-quick down {root}/{name}.conf")
        real_house.write('hosts: {house: {web: {listen: "[::]:27580"}}}\n')
        up = ("nsenter", f"--target={host.pid}", "--net", sys.executable, "-m", "kvnode", "up", real_house.folder)
        house = stack.enter_context(running(*up, env=real_house.env, stdout=subprocess.PIPE))
        assert b" up: " in house.stdout.readline()
        assert inside(phone, "curl -sk --noproxy '*' https://10.8.0.1:27580/healthz") == "ok"
        assert inside(phone, "curl -s --noproxy '*' http://10.8.0.1:27580/").startswith("Use https://")
