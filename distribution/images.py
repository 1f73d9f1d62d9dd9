"""The published images. Each architecture's is pushed by itself, and one tag then joins them."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Final

from distribution.commands import run
from distribution.versions import image_tag

STAGES: Final = ("node", "agent", "house", "home-assistant")
"""The stages of the Dockerfile that are published."""
ARCHITECTURES: Final = {"amd64": "amd64", "arm64": "aarch64"}
"""Home Assistant's name for each of Docker's."""
_IMAGETOOLS: Final = ("docker", "buildx", "imagetools")


@dataclass(frozen=True, slots=True)
class Image:
    """A stage of the Dockerfile, in one version. `registry` is a host and a path."""

    registry: str
    stage: str
    version: str

    @property
    def name(self) -> str:
        """The address without a tag. Unlike the name of a git repository, it cannot have capitals."""
        return f"{self.registry.lower()}/{self.stage}"

    @property
    def reference(self) -> str:
        """The address that users pull, on any architecture."""
        return f"{self.name}:{image_tag(self.version)}"


def native_architecture() -> str:
    """Return the architecture of the machine on which Docker runs. Raises BuildError."""
    return run("docker", "version", "--format={{.Server.Arch}}")


def push(image: Image, arch: str, source_url: str) -> None:
    """Build an image, and push it. Another architecture than the machine's needs QEMU. Raises BuildError."""
    labels = {
        "org.opencontainers.image.source": source_url,
        "org.opencontainers.image.version": image_tag(image.version),
    }
    if image.stage == "home-assistant":
        labels["io.hass.type"] = "app"
        labels["io.hass.arch"] = ARCHITECTURES[arch]
        labels["io.hass.version"] = image_tag(image.version)
    options = [f"--platform=linux/{arch}", *(f"--label={key}={value}" for key, value in labels.items())]
    run("docker", "build", f"--target={image.stage}", f"--tag={image.reference}-{arch}", *options, ".")
    run("docker", "push", f"{image.reference}-{arch}")


def join(image: Image) -> str:
    """Give the pushed architectures one tag, and return it with its digest. Raises BuildError if one is missing."""
    run(*_IMAGETOOLS, "create", f"--tag={image.reference}", *(f"{image.reference}-{arch}" for arch in ARCHITECTURES))
    manifest = json.loads(run(*_IMAGETOOLS, "inspect", "--format={{json .Manifest}}", image.reference))
    return f"{image.reference}@{manifest['digest']}"


def tag_as_latest(image: Image) -> None:
    """Move the tag ``latest`` to a joined image. Raises BuildError."""
    run(*_IMAGETOOLS, "create", f"--tag={image.name}:latest", image.reference)
