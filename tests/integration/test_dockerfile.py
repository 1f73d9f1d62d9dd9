"""The Dockerfile, as far as it can be checked without a registry, and the lock files."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.integration.build_context import ROOT

pytestmark = pytest.mark.integration


def pins(lock: str) -> list[tuple[str, str]]:
    return re.findall(r"(?m)^([\w-]+)==(\S+)", (ROOT / "distribution" / lock).read_text())


def wanted(*extras: str) -> list[Requirement]:
    script = [sys.executable, "distribution/libraries.py", "pyproject.toml", *extras]
    return [Requirement(line) for line in subprocess.check_output(script, cwd=ROOT, text=True).splitlines()]


def test_it_ends_as_an_unprivileged_user_with_a_health_check() -> None:
    final = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]
    users = re.findall(r"^USER (\S+)", final, re.MULTILINE)
    assert users
    assert users[-1].split(":")[0] not in ("0", "root")
    assert "HEALTHCHECK" in final


def test_images_are_plain_debian_and_name_no_registry() -> None:
    images = re.findall(r"^FROM (\S+)(?: AS (\S+))?", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert {image for image, _ in images} - {stage for _, stage in images} == {"debian:12-slim"}


def test_the_lock_file_pins_every_library_of_the_images() -> None:
    pinned = dict(pins("requirements.lock"))
    fits = {library.name: pinned[canonicalize_name(library.name)] in library.specifier for library in wanted("all")}
    assert {"anyio", "xknx", "zeroconf"} <= fits.keys()
    assert all(fits.values()), fits


def test_make_installs_the_shipped_versions_and_pinned_tools() -> None:
    shipped = dict(pins("requirements.lock"))
    del shipped["pip"]  # a virtual environment brings its own
    development = pins("development.lock")
    assert {pin for pin in development if pin[0] in shipped} == set(shipped.items()), "run make lock"
    assert {canonicalize_name(tool.name) for tool in wanted("dev", "bench")} <= dict(development).keys()


@pytest.mark.parametrize(
    "name", ["aioesphomeapi", "asyncclick", "dbus-fast", "hap-python", "pymodbus", "pyownet", "xknx"]
)
def test_a_library_whose_private_names_we_use_has_an_upper_bound(name: str) -> None:
    (library,) = (library for library in wanted("all") if library.name == name)
    assert "<" in {clause.operator for clause in library.specifier}
