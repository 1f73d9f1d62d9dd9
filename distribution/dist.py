"""Build the files that users install, and their checksums."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from distribution.commands import ROOT, BuildError, build_python, run, source_date, version_of, write_checksums
from distribution.deb import LOCK, MACHINES, PYTHON_MINOR, Target, build_deb
from distribution.images import Image
from distribution.versions import image_tag


def write_app(app: Path, sdist: Path, version: str, registry: str | None) -> None:
    """Write the folder that Home Assistant's Supervisor installs as a local app. Without a registry, it builds it."""
    own = ROOT / "distribution/home_assistant"
    shutil.copytree(own / "translations", app / "translations")
    shutil.copy(own / "DOCS.md", app)
    config = f'{(own / "app.yaml").read_text()}version: "{image_tag(version)}"\n'
    if registry:
        config += f'image: "{Image(registry, "home-assistant", version).name}"\n'
        shutil.copy(ROOT / "CHANGELOG.md", app)
    else:
        run("tar", "--extract", "--strip-components=1", "--file", sdist, cwd=app)
        # The Supervisor cannot select a target: it builds the last stage.
        with (app / "Dockerfile").open("a") as recipe:
            recipe.write("\nFROM home-assistant\n")
    (app / "config.yaml").write_text(config)


def write_pulling_compose(folder: Path, image: Image) -> None:
    """Write the Compose files with `image` as the default of KV_IMAGE, so that an upgrade needs no edit."""
    default_image = f"${{KV_IMAGE:-{image.reference}}}"
    _write_compose(folder, {"${KV_IMAGE:+-pulled}": "-pulled", "${KV_IMAGE:-}": default_image})


def write_building_compose(folder: Path, sdist: Path) -> None:
    """Write the Compose files with the source that they build their image from.

    Users unpack each release over the last one. The source's folder has the version in its name, so that no file of an
    earlier release gets into the image.
    """
    source_name = sdist.name.removesuffix(".tar.gz")
    _write_compose(folder, {"context: ../..": f"context: {source_name}"})
    run("tar", "--extract", "--file", sdist, cwd=folder)


def _write_compose(folder: Path, replacements: Mapping[str, str]) -> None:
    folder.mkdir()
    for name in ("compose.yml", "common.yml", "env.example", "override.example.yml"):
        text = (ROOT / "compose/host" / name).read_text()
        for old, new in replacements.items():
            text = text.replace(old, new)
        (folder / name).write_text(text)


def pack(folder: Path, archive: Path, epoch: str) -> Path:
    """Write a reproducible archive of a folder, and return its path."""
    same = ("--sort=name", f"--mtime=@{epoch}", "--owner=root:0", "--group=root:0", "--mode=u=rwX,go=rX")
    run("tar", "--create", "--gzip", *same, "--file", archive, folder.name, cwd=folder.parent)
    return archive


def build_all(out: Path, targets: Sequence[Target], registry: str | None) -> Iterator[Path]:
    """Build in `out`, and yield each file when it is ready. Raises BuildError."""
    out.mkdir(parents=True, exist_ok=True)
    epoch = source_date(ROOT)
    with tempfile.TemporaryDirectory() as folder:
        sdist, wheel = (Path(shutil.copy(file, out)) for file in build_python(ROOT, Path(folder)))
        yield from (sdist, wheel, Path(shutil.copy(LOCK, out)))
        version = version_of(wheel)
        app = Path(folder) / "kvnode"
        write_app(app, sdist, version, registry)
        yield pack(app, out / f"kvnode-{version}-home-assistant.tar.gz", epoch)
        compose = Path(folder) / "kvnode-compose"
        if registry:
            write_pulling_compose(compose, Image(registry, "agent", version))
        else:
            write_building_compose(compose, sdist)
        yield pack(compose, out / f"kvnode-{version}-compose.tar.gz", epoch)
    for target in targets:
        yield build_deb(wheel, target, out, epoch)


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(prog="make dist ARGS=", description=__doc__)
    parser.add_argument("--out", type=Path, default=ROOT / "dist", help="output folder (default: dist)")
    parser.add_argument("--debian", nargs="*", choices=PYTHON_MINOR, default=[*PYTHON_MINOR], help="default: all")
    parser.add_argument("--arch", nargs="+", choices=MACHINES, default=[*MACHINES], help="default: all")
    parser.add_argument("--registry", help="the host and path of published images; without it, machines build theirs")
    args = parser.parse_args()
    targets = [Target(release, arch) for release in args.debian for arch in args.arch]
    files = []
    try:
        for file in build_all(args.out.absolute(), targets, args.registry):
            print(f"{file.stat().st_size / 1e6:6.1f} MB  {file}", flush=True)
            files.append(file)
    except BuildError as error:
        sys.exit(f"make dist: {error}")
    write_checksums(args.out, files)


if __name__ == "__main__":
    main()
