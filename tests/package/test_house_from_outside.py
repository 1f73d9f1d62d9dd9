"""An installed house with an address, as a proxy, a monitor and a user without rights see it."""

from __future__ import annotations

import os
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from kvhouse.planning.options import listens
from tests.agents.hass.proof.network import network_of
from tests.house.test_outside import NAME, example, get, running
from tests.package.hosts import HOUSE_ADDRESS, Host
from tests.package.podman import PROOF, eventually
from tests.support.nodes import wait_for

pytestmark = [*PROOF, pytest.mark.needs("caddy")]

CADDY_OPTIONS = "{\nadmin off\nauto_https disable_redirects\nocsp_stapling off\nservers {\nprotocols h1 h2\n}\n}\n"


def write_caddyfile(folder: Path) -> ssl.SSLContext:
    """Write the guide's file, with a certificate of our own. Return a context that trusts it."""
    certificate, key = folder / "fullchain.pem", folder / "privkey.pem"
    subject = ("-subj", f"/CN={NAME}", "-addext", f"subjectAltName=DNS:{NAME}", "-keyout", key, "-out", certificate)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject], check=True)
    site = example("/etc/caddy/Caddyfile").replace(" {", f" {{\n\tbind 127.0.0.1\n\ttls {certificate} {key}")
    (folder / "Caddyfile").write_text(CADDY_OPTIONS + site)
    return ssl.create_default_context(cafile=certificate)


def test_a_proxy_a_monitor_and_a_user_without_rights(new_host: Callable[[str], Host], tmp_path: Path) -> None:
    hosts = f"hosts: {{attic: {{web: {{host: {NAME}}}}}}}\naddress: {HOUSE_ADDRESS}\n"
    (tmp_path / "house/hosts.yaml").write_text(hosts)
    attic = new_host("attic")
    attic("kv up /mnt/house --install; kv user add monitor; kv grant monitor read '@.errors.#'")
    login = {"Authorization": f"Bearer monitor:{attic('kv user token monitor prometheus')}"}
    context = write_caddyfile(tmp_path)
    places = dict.fromkeys(("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME"), str(tmp_path))
    caddy = ("caddy", "run", "--adapter=caddyfile", "--config", tmp_path / "Caddyfile")
    with network_of(attic.pid()), running(*caddy, env=os.environ | places):
        wait_for(lambda: listens(("127.0.0.1", 443)), "Caddy")

        def has_metric(line: str) -> bool:
            return line in get(443, "/metrics", login, context)[1].splitlines()

        assert get(443, "/", {}, context)[0] == 200
        assert get(443, "/metrics", {}, context)[0] == 401
        wait_for(lambda: has_metric('kvnode_program_up{program="broker"} 1'), "the broker's metric")
        assert get(443, "/healthz", {}, context)[0] == 200
        attic.freeze("house")
        wait_for(lambda: has_metric('kvnode_program_restarts_total{program="broker"} 1'), "the restart's metric")
        assert get(443, "/healthz", {}, context)[0] == 503

    attic("useradd --create-home eva; cp -r /mnt/house /home/eva; chown -R eva /home/eva")
    for words in ("errors", "status", "plan house"):
        said = attic(f"cd /home/eva; runuser -u eva -- kv {words} 2>&1 || true")
        assert any(reason in said for reason in ("may not", "only an operator", "sudo")), said
        assert not any(claim in said for claim in ("no errors", "no peers", "to add", "to change")), said
    eventually(attic, "kv doctor | grep 'the recovery code is still in /'")
    eventually(attic, "kv get @.house.health.attic | grep 'has_recovery_code.*true'")
    attic("rm ~root/.config/kvnode/admin/recovery-code")
    eventually(attic, "kv get @.house.health.attic > report; if grep 'has_recovery_code.*true' report; then false; fi")
