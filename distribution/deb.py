"""The Debian package: a virtual environment in /opt/kvnode that runs on the system's Python.

It is assembled from wheels, so one machine builds it for every architecture and Debian release. Bytecode is compiled
during installation.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from distribution.commands import ROOT, BuildError, run, version_of
from distribution.versions import debian_version
from kvnode.service.plugins import PLUGIN_HOME, PLUGIN_LINK

PYTHON_MINOR: Final = {"12": 11, "13": 13}
"""The minor version of Python in each Debian release."""
MACHINES: Final = {"amd64": ("x86_64", 62), "arm64": ("aarch64", 183)}
"""By Debian architecture: its name in wheel tags, and its number in ELF headers."""
TEMPLATES: Final = Path(__file__).with_name("debian")
LOCK: Final = Path(__file__).with_name("requirements.lock")
"""The version of every library in the package. It also has pip, for ``kv plugins add``."""
LAUNCHER: Final = "#!/opt/kvnode/bin/python\nfrom kvnode.__main__ import run\n\nrun()\n"


@dataclass(frozen=True, slots=True)
class Target:
    """A Debian release and an architecture."""

    release: str
    arch: str

    @property
    def python(self) -> str:
        """The version of the system's Python."""
        return f"3.{PYTHON_MINOR[self.release]}"

    def file_name(self, version: str) -> str:
        """Name the package's file. GitHub would replace the tilde of dpkg's version, and SHA256SUMS would miss it."""
        return f"kvnode_{version}-deb{self.release}_{self.arch}.deb"


def build_deb(wheel: Path, target: Target, out: Path, epoch: str) -> Path:
    """Build the package in `out`, with the libraries of all agents. Raises BuildError."""
    version = f"{debian_version(version_of(wheel))}-deb{target.release}"
    deb = out / target.file_name(version_of(wheel))
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        _environment(root / "opt/kvnode", wheel, target)
        _write(root / "opt/kvnode/libexec/user-services", (TEMPLATES / "user-services").read_text(), 0o755)
        write_documents(root)
        (root / "usr/bin").mkdir()
        (root / "usr/bin/kv").symlink_to("/opt/kvnode/bin/kv")
        size = sum(file.lstat().st_size for file in root.rglob("*") if not file.is_dir()) // 1024
        fields = {"version": version, "arch": target.arch, "python": target.python, "size": size}
        _write(root / "DEBIAN/control", (TEMPLATES / "control").read_text().format(**fields))
        for script in ("preinst", "postinst", "prerm", "postrm"):
            _write(root / "DEBIAN" / script, (TEMPLATES / script).read_text(), 0o755)
        run("chmod", "-R", "u=rwX,go=rX", root)
        run("find", root, "-exec", "touch", "--no-dereference", f"--date=@{epoch}", "{}", "+")
        packing = ("--root-owner-group", "--threads-max=1", "-Zzstd", "-z10")
        run("dpkg-deb", *packing, "--build", root, deb, SOURCE_DATE_EPOCH=epoch)
    return deb


def write_documents(root: Path) -> None:
    """Write the manual and the files for monitoring below the package's `root`.

    The manual has the layout of the repository, so its links work. Prometheus reads the alert rules, so they are
    outside /usr/share/doc, which small systems leave out.
    """
    documents = root / "usr/share/doc/kvnode"
    shutil.copytree(ROOT / "docs", documents / "docs", ignore=shutil.ignore_patterns(".*", "__pycache__"))
    for page_generator in documents.glob("docs/*.py"):
        page_generator.unlink()
    shutil.copy(ROOT / "CHANGELOG.md", documents)
    shutil.copy(ROOT / "SECURITY.md", documents)
    shutil.copy(ROOT / "LICENSE", documents / "copyright")
    (root / "usr/share/kvnode").mkdir()
    (documents / "docs/monitoring").rename(root / "usr/share/kvnode/monitoring")
    (documents / "docs/monitoring").symlink_to("../../../kvnode/monitoring")


def _environment(home: Path, wheel: Path, target: Target) -> None:
    packages = f"lib/python{target.python}/site-packages"
    site = home / packages
    machine, _ = MACHINES[target.arch]
    platform = ("--python-version", target.python, "--python-platform", f"{machine}-manylinux_2_36")
    uv = (sys.executable, "-m", "uv", "pip", "install", "--link-mode=copy", "--no-installer-metadata")
    run(*uv, "--target", site, *platform, "--requirements", LOCK, f"{wheel}[all]")
    _drop_scripts(site)
    check_architecture(site, target.arch)
    _write(site / PLUGIN_LINK, f"import site; site.addsitedir('{PLUGIN_HOME / packages}')\n")
    _write(home / "pyvenv.cfg", "home = /usr/bin\ninclude-system-site-packages = false\n")
    _write(home / "bin/kv", LAUNCHER, 0o755)
    (home / "bin/python").symlink_to(f"/usr/bin/python{target.python}")


def _drop_scripts(site: Path) -> None:
    """Remove console scripts and their hashes: they name the build machine's Python."""
    shutil.rmtree(site / "bin")
    (site / ".lock").unlink(missing_ok=True)
    for record in site.glob("*.dist-info/RECORD"):
        lines = record.read_text().splitlines(keepends=True)
        record.write_text("".join(line for line in lines if not line.startswith("bin/")))


def check_architecture(site: Path, arch: str) -> None:
    """Raise BuildError if a library had no wheel for `arch` and was compiled for the build machine instead."""
    for library in site.rglob("*.so"):
        with library.open("rb") as file:
            if int.from_bytes(file.read(20)[18:], "little") != MACHINES[arch][1]:
                raise BuildError(f"{library.relative_to(site)} is not built for {arch}: its package has no such wheel")


def _write(file: Path, text: str, mode: int = 0o644) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text, encoding="utf-8")
    file.chmod(mode)
