"""Loads an agent that is one file, and presents it like the entry point of a package.

A folder of plug-ins holds these:

================================ ===================================================================
KIND.py                          the agent, as its author has saved it
packages/NAME/                   on a machine with containers, their copy of a package
libraries/REQUIREMENTS/PYTHON/   what pip has installed for one list of requirements, and one Python
================================ ===================================================================

A file names its requirements in the header of a script (PEP 723), and their hash leads to its libraries. So one rename
replaces an agent together with them. They come last on ``sys.path``, and never hide a library of kvnode.

:mod:`kvnode.service.plugin_folder` writes all this.
"""

from __future__ import annotations

import hashlib
import inspect
import os
import re
import site
import sys
import threading
import tomllib
import traceback
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from importlib.metadata import Distribution, EntryPoint
from importlib.util import decode_source
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple

from kvnode.data.system.user_folders import is_in_container
from kvnode.data.text.encodings import NotText, decode_text, encoding_of

LIBRARIES: Final = "libraries"
PACKAGES: Final = "packages"
REQUIREMENTS: Final = "requirements.txt"
"""The file in the copy of a package that lists its libraries."""
OF_IMAGE: Final = "-image"
"""Marks the libraries for the Python of the containers, which has other packages than that of ``kv``."""
_MODULE_PREFIX: Final = "kvplugin_"
_HEADER_START: Final = "# /// script"
_HEADER_END: Final = "# ///"

_loading: Final = threading.RLock()
_loaded: Final[dict[Path, tuple[bytes, Any]]] = {}
"""The content of each file that this process has run, and its class."""


class BadAgentFile(ImportError):  # named like the other errors about files
    """A file does not give an agent. The message is one line, without the file's name."""


class Header(NamedTuple):
    """The metadata of a script."""

    requirements: Sequence[str] = ()
    requires_python: str = ""


class FileEntry(EntryPoint):
    """The entry point of an agent's `file`. Its package has the name of the file, and a hash for a version."""

    file: Path

    def __init__(self, file: Path, group: str) -> None:
        super().__init__(file.stem, _MODULE_PREFIX + file.stem, group)
        vars(self).update(file=file, dist=_FileDistribution(file))  # entry points refuse assignments

    def load(self) -> Any:
        """Return the agent's class. A file that has changed is run again. Raises ImportError."""
        try:
            agent = load_agent(self.file, self.file.parent)
        except BadAgentFile as error:
            lacks_library = isinstance(error.__cause__, ModuleNotFoundError)
            remedy = f"; to install its libraries, run kv plugins add {self.file}" if lacks_library else ""
            raise ImportError(f"{self.file}: {error}{remedy}") from error
        if agent.kind != self.name:
            raise ImportError(f"{self.file} has the agent {agent.kind!r}; remove it, and add it again")
        return agent


class _FileDistribution(Distribution):
    def __init__(self, file: Path) -> None:
        self._file = file

    def read_text(self, filename: str) -> str | None:
        if filename != "METADATA":
            return None
        return f"Name: {self._file.name}\nVersion: {stamp_of(self._file)}\n"

    def locate_file(self, path: str | os.PathLike[str]) -> Path:
        return self._file.parent / path


def stamp_of(file: Path) -> str:
    """Return a short hash of a file, or nothing if it cannot be read."""
    try:
        return _short_hash(file.read_bytes())
    except OSError:
        return ""


def _short_hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:12]


def source_of(data: bytes) -> str:
    """Decode a file as Python does, or as UTF-16 if it has that mark. Raises BadAgentFile."""
    try:
        if encoding_of(data).startswith("utf-8"):
            try:
                return decode_source(data)
            except (SyntaxError, UnicodeError):
                pass  # the other decoder names the line
        return re.sub(r"\r\n?", "\n", decode_text(data))
    except NotText as error:
        raise BadAgentFile(str(error)) from None


def header_of(source: str) -> Header:
    """Read the metadata of a script. A requirement of kvnode itself is left out. Raises BadAgentFile."""
    lines = [line.rstrip() for line in source.split("\n")]
    if _HEADER_START not in lines:
        return Header()
    start = lines.index(_HEADER_START) + 1
    content = [""] * start  # so that an error has the line's number in the file
    for line in lines[start:]:
        if line == _HEADER_END:
            return _parse_header("\n".join(content))
        if not line.startswith("#"):
            break
        content.append(line.removeprefix("#"))
    raise BadAgentFile(f"line {start}: this header lacks its last line, {_HEADER_END}")


def _parse_header(text: str) -> Header:
    try:
        settings = tomllib.loads(text + "\n")
    except tomllib.TOMLDecodeError as error:
        raise BadAgentFile(f"the header is not valid TOML: {error}") from None
    requirements = settings.get("dependencies", [])
    if not isinstance(requirements, list) or not all(isinstance(text, str) for text in requirements):
        raise BadAgentFile('the header\'s dependencies must be a list, such as ["pyserial>=3"]')
    return Header(without_kvnode(requirements), str(settings.get("requires-python", "")))


def without_kvnode(requirements: Sequence[str]) -> list[str]:
    """Leave out kvnode. It is installed, and a package of that name in an index may be a stranger's."""
    return [text.strip() for text in requirements if not re.match(r"(?i)\s*kvnode(?![\w.-])", text)]


def requirements_of(plugin: Path) -> Sequence[str]:
    """Return the requirements of an agent's file, or of the copy of a package. Raises BadAgentFile, OSError."""
    if plugin.is_dir():
        return (plugin / REQUIREMENTS).read_text("utf-8").splitlines()
    return header_of(source_of(plugin.read_bytes())).requirements


def libraries_of(folder: Path, requirements: Sequence[str]) -> Path:
    """Return the place of some libraries for this Python, in a folder of plug-ins."""
    python = f"{sys.implementation.cache_tag}{OF_IMAGE if is_in_container(os.environ) else ''}"
    return folder / LIBRARIES / _short_hash("\n".join(sorted(requirements)).encode()) / python


def _use_libraries(folder: Path, requirements: Sequence[str]) -> None:
    libraries = libraries_of(folder, requirements)
    if libraries.is_dir() and str(libraries) not in sys.path:
        site.addsitedir(str(libraries))


def use_package(copy: Path, folder: Path) -> None:
    """Make the copy of a package importable, with its libraries in a folder of plug-ins. Raises OSError."""
    if str(copy) not in sys.path:
        sys.path.append(str(copy))
        _use_libraries(folder, requirements_of(copy))


def load_agent(file: Path, folder: Path) -> Any:
    """Run a file with its libraries in a folder of plug-ins, and return its agent's class. Raises BadAgentFile."""
    try:
        data = file.read_bytes()
    except OSError as error:
        raise BadAgentFile(str(error.strerror)) from None
    with _loading:
        if file not in _loaded or _loaded[file][0] != data:
            source = source_of(data)
            _use_libraries(folder, header_of(source).requirements)
            _loaded[file] = (data, _agent_in(_run(source, file)))
        return _loaded[file][1]


def compiled(source: str, file: Path) -> Any:
    """Compile a file. Raises BadAgentFile."""
    try:
        return compile(source, file, "exec", dont_inherit=True)
    except SyntaxError as error:
        raise BadAgentFile(f"line {error.lineno}: {error.msg}" if error.lineno else error.msg) from None
    except ValueError as error:  # Python 3.11, for a zero byte
        raise BadAgentFile(str(error)) from None


def _run(source: str, file: Path) -> ModuleType:
    code = compiled(source, file)
    module = ModuleType(_MODULE_PREFIX + file.stem)
    module.__file__ = str(file)
    module.__spec__ = ModuleSpec(module.__name__, None, origin=str(file))
    sys.modules[module.__name__] = module  # dataclasses look for it there
    try:
        exec(code, vars(module))  # noqa: S102  # an import, without bytecode in the folder
    except (Exception, SystemExit) as error:
        lines = [
            line for frame, line in traceback.walk_tb(error.__traceback__) if frame.f_code.co_filename == str(file)
        ]
        text = " ".join(f"{type(error).__name__}: {error}".split())
        raise BadAgentFile(f"line {lines[-1]}: {text}") from error
    return module


def _agent_in(module: ModuleType) -> Any:
    """Return the one class that a module defines as an agent. Its base classes and stand-ins do not count."""
    classes = dict.fromkeys(value for value in vars(module).values() if isinstance(value, type))
    agents = [agent for agent in classes if agent.__module__ == module.__name__ and _is_agent(agent)]
    agents = [agent for agent in agents if not inspect.isabstract(agent)] or agents
    agents = [agent for agent in agents if "kind" in vars(agent)] or agents
    if not agents:
        raise BadAgentFile("it has no agent: a subclass of PolledDriver or AgentKind that sets kind")
    if len(agents) > 1:
        names = " and ".join(agent.__name__ for agent in agents)
        raise BadAgentFile(f"{names} are agents; give each a file of its own")
    return agents[0]


def _is_agent(candidate: type) -> bool:
    """The framework lies above this package, so its base class goes by its name."""
    is_derived = any(base.__name__ == "AgentKind" for base in candidate.__mro__)
    return is_derived and isinstance(getattr(candidate, "kind", None), str)
