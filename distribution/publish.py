"""Publish the downloads of a tag, as .github/workflows/downloads.yml does. Needs Docker and gh, but no library.

The step "images" runs once for each architecture. The step "release" follows once, after make dist.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from pathlib import Path

from distribution.commands import CHECKSUMS, ROOT, BuildError, newest_changes, run, write_checksums
from distribution.images import ARCHITECTURES, STAGES, Image, join, native_architecture, push, tag_as_latest
from distribution.shards import latest_release
from distribution.versions import is_candidate, is_latest, tagged_versions


def version_to_publish(repository: Path, tag: str) -> str:
    """Return the version of the source. Raises BuildError unless it is the release that `tag` names."""
    version = latest_release(repository)
    heading, _ = newest_changes(repository)
    if tag != f"v{version}" or heading.partition(",")[0] != version:
        raise BuildError(f"{tag} is not on the commit of that release; make release sets the version and the tag")
    return version


def release_notes(changes: str, files_url: str) -> str:
    """Make the relative links of a changelog's section absolute, so that they work on the release's page."""
    return re.sub(r"\]\((?!\w+:|#)", f"]({files_url}/", changes).strip()


def create_release(version: str, images: Sequence[Image], dist: Path, repository_url: str) -> None:
    """Attach the files of make dist, and the list of images, to a new release. Raises BuildError."""
    files = [dist / line.split()[1] for line in (dist / CHECKSUMS).read_text().splitlines()]
    listing = dist / "images.txt"
    listing.write_text("".join(f"{join(image)}\n" for image in images))
    files = sorted({*files, listing})
    write_checksums(dist, files)

    becomes_latest = is_latest(version, tagged_versions(run("git", "tag").split()))
    # The release comes last, since it is the only step that cannot be repeated.
    if becomes_latest:
        for image in images:
            tag_as_latest(image)
    _, changes = newest_changes(ROOT)
    notes = release_notes(changes, f"{repository_url}/blob/v{version}")
    options = (
        f"--repo={repository_url}",
        f"--title=kvnode {version}",
        f"--notes={notes}",
        f"--prerelease={is_candidate(version)}".lower(),
        f"--latest={becomes_latest}".lower(),
    )
    run("gh", "release", "create", f"v{version}", *options, *files, dist / CHECKSUMS)


def main() -> None:
    """The command line."""
    parser = argparse.ArgumentParser(prog="python3 -m distribution.publish", description=__doc__)
    parser.add_argument("step", choices=("images", "release"))
    parser.add_argument("tag", help="the git tag that is checked out")
    parser.add_argument("repository", help="the URL of the repository on GitHub")
    parser.add_argument("registry", help="the host and path for the images")
    parser.add_argument("--arch", choices=ARCHITECTURES, help="build the images for this one, with QEMU")
    args = parser.parse_args()
    try:
        version = version_to_publish(ROOT, args.tag)
        images = [Image(args.registry, stage, version) for stage in STAGES]
        if args.step == "images":
            arch = args.arch or native_architecture()
            for image in images:
                print(f"building {image.reference} for {arch}", flush=True)
                push(image, arch, args.repository)
        else:
            create_release(version, images, ROOT / "dist", args.repository)
    except (BuildError, OSError) as error:
        sys.exit(f"publish: {error}")


if __name__ == "__main__":
    main()
