"""A sample never reaches the real house."""

from __future__ import annotations

import shutil
import socket
from pathlib import Path

import pytest

from kvhouse.editing.samples import starter_text, without_samples
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvnode.cli.connecting import address
from kvnode.cli.errors import Exit
from kvnode.service import local_node
from tests.docs.console import Session, Step, steps_of
from tests.docs.sources import ROOT
from tests.docs.test_examples import home
from tests.house.test_takeover import install, kv_here, root, strict
from tests.support.houses import RealHouse, real_house

__all__ = ["home", "install", "kv_here", "real_house", "root"]
_FOLDERS = ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR")


def test_a_sandbox_finds_no_node_outside_it(home: Path, monkeypatch) -> None:
    monkeypatch.setattr(local_node, "SERVICE_DIR", str(home))
    with socket.socket(socket.AF_UNIX) as real:
        real.bind(str(home / "real.sock"))
        real.listen()
        assert address.node_address(None, {}) == f"unix:{home}/real.sock"
        assert address.node_address(None, {"KV_SANDBOX": f"{home}/data"}) == f"unix:{home}/data/kvnode/house.sock"


@strict
def test_a_sandbox_refuses_services_and_an_inherited_node(install, kv_here, root: Path, monkeypatch) -> None:
    monkeypatch.setenv("KV_SANDBOX", "data")
    assert "outside KV_SANDBOX" in kv_here("set", "home.lamp", "true").err
    monkeypatch.delenv("KV_NODE")
    for command in ("up --install", "node install --name attic", "agent install rules house"):
        assert "a sandbox has no services" in install(command, code=4)
    assert not list(root.rglob("*.service"))


@strict
def test_a_takeover_starts_no_sample_rule(install, kv_here, root: Path) -> None:
    kv_here("init", "house")
    install("node install --name attic")
    assert "the samples of kv init are removed" in install("up house --install")
    house = compile_house(merge({"house.yaml": (root / "house/house.yaml").read_text()}))
    assert not [path for path in house.entries if "hall" in path]
    assert not list(root.rglob("kvagent-rules-*"))


def test_an_edited_sample_rule_stays_with_its_values() -> None:
    texts = {"house.yaml": starter_text().replace("linger: 5 s", "linger: 5 min")}
    assert without_samples(texts) == texts


@pytest.mark.integration
def test_up_refuses_another_house_and_follows_a_moved_folder(real_house: RealHouse) -> None:
    house = real_house
    house.write("values: {home.sample: {initial: 1}}")
    with house.up():
        pass
    moved = house.folder = house.folder.rename(house.root / "moved")
    with house.up():
        assert "other folder" not in house.log
    house.folder = house.root / "mine"
    house.folder.mkdir()
    house.write("values: {home.mine: {initial: 1}}")
    refusal = f"has the house from {moved}, not the one in {house.folder}"
    assert refusal in house.kv("up", str(house.folder), "--free-ports", code=Exit.REFUSED)
    house.write("values: {home.mine: {initial: 1}, home.faulty: {initail: 1}}")
    assert refusal in house.kv("up", str(house.folder), "--free-ports", code=Exit.REFUSED)
    house.write("values: {home.mine: {initial: 1}}")

    shutil.rmtree(moved)
    message = f"runs the house from {moved}, not the one in {house.folder}"
    with house.up():
        assert message in house.log
    with house.up():
        assert message in house.kv("errors", "list", "--format", "json", code=None)
        house.apply()
        house.until("home.mine", 1)
        assert message not in house.kv("errors", "list", "--format", "json")
        house.folder = house.root / "next"
        house.folder.mkdir()
        house.write("values: {home.next: {initial: 1}}")
        assert "has the house from" in house.kv("up", str(house.folder), "--free-ports", code=Exit.REFUSED)
        house.apply()
    with house.up():
        house.until("home.next", 1)


@pytest.mark.integration
def test_guides_run_in_turn_beside_a_real_house(real_house: RealHouse, home: Path) -> None:
    real_house.write("values: {home.hall.motion: {initial: false}}")
    with real_house.up():
        before = real_house.kv("dump", "home")
        for guide in ("rules", "pid", "series"):
            session = Session(ROOT / f"docs/agents/{guide}.md", home / guide)
            exports = [Step(0, "", f"export {name}={real_house.root}", ()) for name in _FOLDERS]
            try:
                for step in (*exports, *steps_of(session.page)):
                    assert session.run(step) is None
            finally:
                session.close()
        assert real_house.kv("dump", "home") == before
        assert "no changes" in real_house.kv("plan")
