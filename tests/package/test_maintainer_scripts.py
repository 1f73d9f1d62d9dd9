"""The Debian package's scripts, run on a scratch root folder in which systemd is not running."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from distribution.deb import TEMPLATES
from kvnode.service.unit import AgentUnit, HouseUnit, Unit

pytestmark = pytest.mark.needs("systemctl")


def run_script(root: Path, name: str, *words: str) -> None:
    text = re.sub(r"/(etc|opt|run|usr)/", rf"{root}\g<0>", (TEMPLATES / name).read_text())
    systemctl = f'systemctl() {{ command systemctl --root="{root}" "$@"; }}'
    subprocess.run(["sh", "-c", f"{systemctl}\n{text}", name, *words], check=True, capture_output=True)


@pytest.mark.parametrize("purged", [False, True])
def test_reinstalling_enables_the_units_that_were_enabled(tmp_path: Path, purged: bool) -> None:
    folder = tmp_path / "etc/systemd/system"
    folder.mkdir(parents=True)
    program = [f"{tmp_path}/opt/kvnode/bin/python"]
    units = [Unit("attic", program), *(AgentUnit("gpio", name, program) for name in ("house", "deleted", "spare"))]
    for unit in units:
        (folder / unit.file_name).write_text(unit.text())
    node, agent, deleted, _ = (unit.file_name for unit in units)
    house = "kvhouse-attic.service"
    (folder / house).write_text(HouseUnit("attic", program).text())
    subprocess.run(["systemctl", "--quiet", f"--root={tmp_path}", "enable", node, agent, deleted, house], check=True)

    def enabled() -> set[str]:
        return {link.name for link in folder.glob("*.wants/*")}

    run_script(tmp_path, "prerm", "remove")
    run_script(tmp_path, "postrm", "purge" if purged else "remove")
    assert not enabled()
    (folder / deleted).unlink()
    run_script(tmp_path, "postinst", "configure", "" if purged else "1.0")
    assert enabled() == {node, agent, house}
    assert not list((tmp_path / "etc/kvnode").iterdir())
