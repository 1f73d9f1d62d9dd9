"""An agent in one file: ``kv agent new``, ``kv plugins add``, and backups. tests/package runs it on hosts."""

from __future__ import annotations

import json
import os
import shutil
import sys
import zipfile
from pathlib import Path

import pytest

from kvagents.framework.running import registry
from kvnode.building.access.agent_rights import agent_rules
from kvnode.data.system.entry_points import code_stamp
from kvnode.service.errors import ServiceError
from kvnode.service.house_sockets import simulation_link
from kvnode.service.install import Places
from kvnode.service.installation import installer_for
from kvnode.service.installer import Service
from kvnode.testing.processes import NodeProcess

FIXTURE = Path(__file__).parents[1] / "fixtures/plugins-1/attic.tar.gz"
"""The output of :func:`back_up_with_plugins` at commit 634946719. It is never changed."""
AGENT = """\
from kvagents.framework import PolledDriver


class Boiler(PolledDriver):
    kind = "boiler"
    summary = "Kessel für das Bad"

    async def read(self, point):
        return 1
"""
HEADER = '# /// script\n# dependencies = ["kvnode[all]", "anyio", "{}"]\n# ///\n'


@pytest.fixture(autouse=True)
def plugins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of plug-ins, in a sandbox."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KV_SANDBOX", str(tmp_path / "sandbox"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(sys, "path", list(sys.path))
    return tmp_path / "sandbox/kvplugins"


def put(folder: Path, data: bytes | str = AGENT) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "boiler.py").write_bytes(data.encode() if isinstance(data, str) else data)
    return folder / "boiler.py"


def contents(folder: Path) -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


@pytest.mark.slow
def test_a_new_file_is_added_replaced_and_removed(kv_here, plugins: Path) -> None:
    file = Path("Heat-Pump.PY")
    assert kv_here("agent", "new", str(file)).out.endswith(f"next: kv plugins add {file}\n")
    assert os.listdir() == [file.name]
    (row,) = kv_here("plugins", "add", str(file), "--format=jsonl").lines
    assert (row["name"], row["package"]) == ("heat_pump", "heat_pump.py")
    assert "heat_pump" in kv_here("agent", "list").out
    assert "valves on a control box" in kv_here("agent", "run", "heat_pump", "--help").out

    stamp = code_stamp("heat_pump")
    file.write_text(file.read_text().replace("valves on a control box", "a heat pump"))
    assert registry.load("heat_pump").summary == "valves on a control box"
    assert kv_here("plugins", "add", str(file)).code == 0
    assert registry.load("heat_pump").summary == "a heat pump"
    assert code_stamp("heat_pump") not in ("", stamp)

    assert kv_here("plugins", "remove", "heat_pump.py").code == 0
    assert "heat_pump" not in registry.known()
    assert not plugins.exists()


@pytest.mark.parametrize(("name", "says"), [("knx.py", "already"), ("1wire.py", "cannot be"), ("boiler.py", "exists")])
def test_no_file_is_made_for_a_name_that_would_not_work(kv_here, name: str, says: str) -> None:
    put(Path())
    result = kv_here("agent", "new", name)
    assert (result.code, os.listdir(), Path("boiler.py").read_text()) == (2, ["boiler.py"], AGENT)
    assert says in result.err


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (AGENT.replace("point):", "point)"), "line 8: expected ':'"),
        (AGENT.encode("cp1252"), "line 6: not UTF-8 text"),
        (f"\n# /// script\n# dependencies = [\n{AGENT}", "line 2: this header lacks its last line"),
        (f"\n# /// script\n# dependencies = six\n# ///\n{AGENT}", "at line 3"),
        (f'# /// script\n# dependencies = "six"\n# ///\n{AGENT}', "must be a list"),
        *(
            pytest.param(text, says, marks=pytest.mark.slow)
            for text, says in [
                (f"{AGENT}import no_such_library", "line 10: ModuleNotFoundError: No module named 'no_such_library'; "),
                (f"{AGENT}print('bye'); raise SystemExit(0)", "line 10: SystemExit"),
                (AGENT.replace("read", "raed"), "abstract method"),
                (AGENT.replace('"boiler"', '"knx"'), "kvnode has an agent 'knx' already"),
                (AGENT.replace('"boiler"', '"../boiler"'), "cannot be a kind"),
                (f"{AGENT}class Pump(Boiler): kind = 'pump'", "Boiler and Pump are agents"),
                ("import os", "it has no agent"),
                (f'# /// script\n# requires-python = ">=3.99"\n# ///\n{AGENT}', "requires-python is >=3.99"),
            ]
        ),
    ],
    ids=lambda value: value[-20:],
)
def test_a_file_that_does_not_load_leaves_the_old_one(kv_here, plugins: Path, text: bytes | str, says: str) -> None:
    put(plugins)
    before = contents(plugins)
    result = kv_here("plugins", "add", str(put(Path(), text)))
    assert (result.code, result.err.count("\n")) == (2, 1)
    assert result.err.startswith("kv: boiler.py: ")
    assert says in result.err
    assert contents(plugins) == before


@pytest.mark.parametrize(
    "data",
    [
        AGENT.encode("utf-8-sig"),
        AGENT.replace("\n", "\r\n").encode("utf-16"),
        f"# coding: latin-1\n{AGENT}".encode("latin-1"),
        f"{AGENT}class StandIn(Boiler): summary = ''\nif __name__ == '__main__': raise SystemExit".encode(),
    ],
    ids=["bom", "utf-16", "latin-1", "script"],
)
def test_files_load_as_people_save_them(plugins: Path, data: bytes) -> None:
    put(plugins, data)
    assert registry.load("boiler").summary == "Kessel für das Bad"


def test_a_file_that_is_broken_in_place_stops_only_its_agent(kv_here, plugins: Path) -> None:
    put(plugins, f"{AGENT}1 / 0")
    with pytest.raises(registry.RegistryError, match="line 10: ZeroDivisionError"):
        registry.load("boiler")
    assert agent_rules("boiler", "house")
    assert kv_here("plugins", "remove", "boiler.py").code == 0


def test_the_file_that_was_added_last_counts(plugins: Path, tmp_path: Path) -> None:
    files = [put(plugins), put(tmp_path / "state/kvplugins", AGENT.replace("Bad", "Haus"))]
    for older, word in zip(files, ("Haus", "Bad"), strict=True):
        for file in files:
            os.utime(file, (1, 1) if file == older else (2, 2))
        assert registry.load("boiler").summary.endswith(word)


def test_the_folder_of_another_user_is_not_loaded(plugins: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    put(plugins)
    if os.geteuid() == 0:
        os.chown(plugins, 1000, 1000)
    else:
        monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert "boiler" not in registry.known()


def test_a_simulation_keeps_the_plugins(plugins: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    put(plugins)
    (scratch := tmp_path / "scratch").mkdir()
    with simulation_link(scratch, os.environ):
        monkeypatch.delenv("KV_SANDBOX")
        monkeypatch.setenv("XDG_STATE_HOME", str(scratch))
        assert "boiler" in registry.known()


def test_a_system_service_is_not_given_a_users_file(tmp_path: Path) -> None:
    file = put(tmp_path / "state/kvplugins")
    with pytest.raises(ServiceError, match=f"plugins add --system {file}"):
        installer_for(Places.of(False, {})).provide_kind(Service("boiler", "house", ()))


def test_the_stamp_of_a_package_follows_its_files(tmp_path: Path) -> None:
    (info := tmp_path / "pump-1.dist-info").mkdir()
    (info / "METADATA").write_text("Name: pump\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[kvnode.agents]\npump = kvagent_pump:Pump\n")
    sys.path.append(str(tmp_path))
    stamps = {code_stamp("knx"), code_stamp("nothing")}
    for digest in ("old", "new"):
        (info / "RECORD").write_text(f"kvagent_pump.py,sha256={digest},9\n")
        stamps.add(code_stamp("pump"))
    assert len(stamps - {""}) == 2


def write_wheel(folder: Path, name: str, version: int) -> None:
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{name}.py", f"VERSION = {version}\n")
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(f"{info}/RECORD", "")


@pytest.mark.proof
def test_libraries_come_and_go_with_the_file(kv_here, plugins: Path, tmp_path: Path, monkeypatch) -> None:
    def add(requirement: str, check: str = "True") -> int:
        text = f"{HEADER.format(requirement)}{AGENT}import tiny_library\nassert {check}\n"
        return kv_here("plugins", "add", str(put(Path(), text.replace("\n", "\r\n")))).code

    (wheels := tmp_path / "wheels").mkdir()
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(wheels))
    assert add("tiny_library") == 2
    assert not plugins.exists()
    for name, version in (("tiny_library", 1), ("tiny_library", 2), ("msgspec", 99)):
        write_wheel(wheels, name, version)
    assert add("tiny_library==1", "tiny_library.VERSION == 1") == 0
    before = contents(plugins)
    assert add("tiny_library==2", "False") == 2
    assert add("msgspec==99") == 2
    assert contents(plugins) == before
    assert add("tiny_library==2", "tiny_library.VERSION == 2") == 0
    assert [path.name for path in plugins.rglob("*.dist-info")] == ["tiny_library-2.dist-info"]
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    assert add("tiny_library==2", "'an edit needs no index'") == 0
    assert kv_here("plugins", "remove", "boiler.py").code == 0
    assert not plugins.exists()


def back_up_with_plugins(kv_here, plugins: Path, folder: Path) -> Path:
    """Back up a host with a file that needs a library, and with a package from git."""
    put(plugins, HEADER.format("tiny_library") + AGENT)
    info = folder / "site/kvnode_agent_pump-1.2.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: kvnode-agent-pump\nVersion: 1.2\n")
    (info / "entry_points.txt").write_text("[kvnode.agents]\npump = kvagent_pump:Pump\n")
    origin = {"url": "https://git.example/pump.git", "vcs_info": {"vcs": "git", "commit_id": "1234abcd"}}
    (info / "direct_url.json").write_text(json.dumps(origin))
    sys.path.append(str(info.parent))
    with NodeProcess("attic", folder) as node:
        assert kv_here("backup", "attic.tar", "--node", node.address, "--data", str(node.data)).code == 0
    sys.path.pop()
    shutil.rmtree(plugins.parent)
    return folder / "attic.tar"


@pytest.mark.parametrize("origin", ["fixture", pytest.param("node", marks=pytest.mark.integration)])
def test_a_restore_brings_back_the_file_and_says_what_is_missing(kv_here, plugins: Path, tmp_path, origin) -> None:
    backup = FIXTURE if origin == "fixture" else back_up_with_plugins(kv_here, plugins, tmp_path)
    result = kv_here("restore", str(backup), "--format=json")
    assert (plugins / "boiler.py").read_text() == HEADER.format("tiny_library") + AGENT
    assert "kvnode-agent-pump 1.2 is not installed" in result.err
    package, libraries, _ = result.json["next"]
    assert package.endswith("kv plugins add git+https://git.example/pump.git@1234abcd")
    assert libraries == f"kv plugins add {plugins}/boiler.py"


def test_a_newer_file_neither_stops_a_restore_nor_is_lost(kv_here, plugins: Path) -> None:
    file = put(plugins)
    assert kv_here("restore", str(FIXTURE)).code == 0
    assert file.read_text() == AGENT
    assert "tiny_library" in (plugins / "boiler.py.from-backup").read_text()
