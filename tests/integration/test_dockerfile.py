"""The Dockerfile, as far as it can be checked without a registry: by hadolint, and by what it copies."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.integration.build_context import ROOT

pytestmark = pytest.mark.integration


def test_hadolint_finds_nothing() -> None:
    hadolint = Path(sys.executable).parent / "hadolint"
    done = subprocess.run([hadolint, "Dockerfile"], cwd=ROOT, capture_output=True, text=True, check=False, timeout=60)
    assert (done.returncode, done.stdout) == (0, "")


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
    script = [sys.executable, "distribution/libraries.py", "pyproject.toml", "all"]
    wanted = map(Requirement, subprocess.check_output(script, cwd=ROOT, text=True).splitlines())
    pinned = dict(re.findall(r"(?m)^([\w-]+)==(\S+)", (ROOT / "distribution/requirements.lock").read_text()))
    fits = {library.name: pinned[canonicalize_name(library.name)] in library.specifier for library in wanted}
    assert {"anyio", "xknx", "zeroconf"} <= fits.keys()
    assert all(fits.values()), fits
