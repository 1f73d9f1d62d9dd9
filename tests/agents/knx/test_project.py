"""An ETS project, as small as one can be: what its devices listen to decides what is a command."""

from __future__ import annotations

import json
import zipfile
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from kvagents.knx.ets import EtsError, read_file
from kvagents.knx.ets_entries import entries
from kvnode.core.path import Path
from tests.cli.fake import FakeClient, reading
from tests.support.commands import Result

Kv = Callable[..., Result]
NAMESPACE = 'xmlns="http://knx.org/xml/project/21"'
MASTER = f"""<?xml version="1.0" encoding="utf-8"?>
<KNX {NAMESPACE} CreatedBy="ETS6" ToolVersion="6.1">
  <MasterData><Manufacturers><Manufacturer Id="M-0001" Name="Maker" /></Manufacturers></MasterData>
</KNX>
"""
ABOUT = f"""<?xml version="1.0" encoding="utf-8"?>
<KNX {NAMESPACE} CreatedBy="ETS6" ToolVersion="6.1">
  <Project Id="P-0001"><ProjectInformation Name="House" GroupAddressStyle="ThreeLevel" /></Project>
</KNX>
"""
HOUSE = f"""<?xml version="1.0" encoding="utf-8"?>
<KNX {NAMESPACE}>
  <Project Id="P-0001"><Installations><Installation Name="">
    <Topology><Area Id="P-0001-0_A-1" Address="1" Name=""><Line Id="P-0001-0_L-1" Address="1" Name="">
      <Segment Id="P-0001-0_S-1" Number="0" MediumTypeRefId="MT-0">
        <DeviceInstance Id="P-0001-0_DI-1" Address="5" ProductRefId="M-0001_H-1_P-1" Name="Actuator">
          <ComObjectInstanceRefs>
            <ComObjectInstanceRef RefId="O-1_R-1" WriteFlag="Enabled" TransmitFlag="Disabled" Links="GA-1" />
            <ComObjectInstanceRef RefId="O-2_R-2" WriteFlag="Disabled" TransmitFlag="Enabled" Links="GA-2 GA-3" />
          </ComObjectInstanceRefs>
        </DeviceInstance>
      </Segment>
    </Line></Area></Topology>
    <GroupAddresses><GroupRanges>
      <GroupRange Id="P-0001-0_GR-1" RangeStart="2048" RangeEnd="4095" Name="Lights">
        <GroupRange Id="P-0001-0_GR-2" RangeStart="2048" RangeEnd="2303" Name="Attic">
          <GroupAddress Id="P-0001-0_GA-1" Address="2049" Name="Lamp" DatapointType="DPST-1-1" Puid="1" />
          <GroupAddress Id="P-0001-0_GA-2" Address="2050" Name="Lamp status" DatapointType="DPST-1-1" Puid="2" />
          <GroupAddress Id="P-0001-0_GA-3" Address="2051" Name="Window" DatapointType="DPST-1-1" Puid="3" />
          <GroupAddress Id="P-0001-0_GA-4" Address="2052" Name="Fan" DatapointType="DPST-1-1" Puid="4" />
          <GroupAddress Id="P-0001-0_GA-5" Address="2053" Name="Spare" Puid="5" />
        </GroupRange>
      </GroupRange>
    </GroupRanges></GroupAddresses>
  </Installation></Installations></Project>
</KNX>
"""


def project(path: FilePath, house: str = HOUSE) -> FilePath:
    files = {"knx_master.xml": MASTER, "P-0001.signature": "", "P-0001/project.xml": ABOUT, "P-0001/0.xml": house}
    files["M-0001/Hardware.xml"] = f"<KNX {NAMESPACE} />"
    with zipfile.ZipFile(path, "w") as archive:
        for name, text in files.items():
            archive.writestr(name, text)
    return path


def test_a_project_says_what_can_be_set(tmp_path: FilePath) -> None:
    root = Path(("agent", "knx", "house"))
    found = entries(read_file(project(tmp_path / "house.knxproj")), root, Path(("set",)))
    assert {str(Path(path[3:])): entry for path, entry in found.items()} == {
        "lights.attic.lamp": {
            "address": "1/0/1",
            "dpt": "1.001",
            "state_address": "1/0/2",
            "src": "set.lights.attic.lamp",
        },
        "lights.attic.window": {"address": "1/0/3", "dpt": "1.001"},  # only sends
        "lights.attic.fan": {"address": "1/0/4", "dpt": "1.001", "src": "set.lights.attic.fan"},  # not linked yet
    }


@pytest.mark.parametrize(("place", "room"), [("Room", "Loft"), ("DistributionBoard", None)])
def test_import_brings_names_and_rooms(tmp_path: FilePath, kv: Kv, fake: FakeClient, place: str, room: str | None):
    locations = f"""<Locations><Space Id="P-0001-0_BP-1" Type="Building" Name="House">
      <Space Id="P-0001-0_BP-2" Type="{place}" Name="Loft"><DeviceInstanceRef RefId="P-0001-0_DI-1" /></Space>
      <Space Id="P-0001-0_BP-3" Type="Room" Name="Study"><Function Id="P-0001-0_F-1" Name="Light">
        <GroupAddressRef Id="P-0001-0_GF-1" RefId="P-0001-0_GA-1" Name="" />
      </Function></Space>
    </Space></Locations>"""
    file = project(tmp_path / "house.knxproj", HOUSE.replace("</Topology>", f"</Topology>{locations}"))
    about = "@.about.home.lights.attic"
    fake.put(reading("agent.knx.house", {"dest": "home"}), reading(f"{about}.lamp", {"name": "Desk lamp"}))
    command = "knx", "import", str(file), "house"

    def label(name: str) -> dict[str, str]:
        return json.loads(kv("get", f"{about}.{name}").out)

    assert "Study" in kv(*command, "--dry-run").out
    assert "3 of 3 entries and 3 names written" in kv(*command).err
    assert label("lamp") == {"name": "Desk lamp", "area": "Study"}
    assert (label("window")["name"], label("window").get("area")) == ("Window", room)
    assert kv(*command, "--format", "json").json == []


def test_a_damaged_project_is_named(tmp_path: FilePath) -> None:
    path = project(tmp_path / "house.knxproj", HOUSE[:1500])
    with pytest.raises(EtsError, match=r"house\.knxproj: it is not a project that can be read"):
        read_file(path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_a_password_file_from_windows(tmp_path: FilePath, kv: Kv, monkeypatch: pytest.MonkeyPatch, encoding: str):
    passwords, file = [], tmp_path / "password.txt"
    file.write_bytes("Tür\r\n".encode(encoding))
    monkeypatch.setattr("kvagents.knx.ets.read_groups", lambda _, password: passwords.append(password) or [])
    kv("knx", "import", "house.knxproj", "house", "--password-file", str(file))
    assert passwords == ["Tür"]


def test_a_large_import_takes_few_writes(tmp_path: FilePath, kv: Kv, fake: FakeClient):
    file = tmp_path / "house.csv"
    file.write_text("".join(f"Lamp {n};1/0/{n};DPST-1-1\n" for n in range(250)))
    assert kv("knx", "import", str(file), "house").code == 0
    assert len(fake.entries) == 250
    assert len(fake.calls) < 10


def test_the_dry_run_shows_what_takes_commands(tmp_path: FilePath, kv: Kv):
    file = tmp_path / "addresses.csv"
    rows = ("Lamp;1/0/1;DPST-1-1", "Lamp status;1/0/2;DPST-1-1", "Lamp value;1/0/3;DPST-5-1", "Motion;1/0/4;DPST-1-1")
    file.write_text("\n".join(rows))
    command = ("knx", "import", str(file), "house", "--dry-run", "--into", str(tmp_path))
    assert "with --src, 2 addresses would take commands" in kv(*command).err
    lamp, motion = kv(*command, "--src", "home.set").out.splitlines()[-2:]
    assert lamp.endswith("switch 1/0/1 (status 1/0/2), brightness 1/0/3 (no status)")
    assert motion.split()[-1] == "-"


def test_an_address_listens_to_the_others_of_its_actuator(tmp_path: FilePath, kv: Kv) -> None:
    """The fan's address also switches the lamp, and a second channel."""
    channel = '<ComObjectInstanceRef RefId="O-3_R-3" WriteFlag="Enabled" TransmitFlag="Disabled" Links="GA-4" />'
    house = HOUSE.replace('Links="GA-1" />', f'Links="GA-1 GA-4" />{channel}')

    def imported(file: FilePath, name: str) -> object:
        assert kv("knx", "import", str(file), "house").code == 0
        return json.loads(kv("get", f"agent.knx.house.lights.attic.{name}").out)["address"]

    central = project(tmp_path / "central.knxproj", house)
    assert (imported(central, "lamp"), imported(central, "fan")) == (["1/0/1", "1/0/4"], "1/0/4")
    export = tmp_path / "export.csv"
    export.write_text("Lamp;1/0/1;DPST-1-1\n")
    assert imported(export, "lamp") == ["1/0/1", "1/0/4"], "an export does not know the links"
    assert imported(project(tmp_path / "unlinked.knxproj"), "lamp") == "1/0/1"
