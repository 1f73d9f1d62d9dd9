"""Makes Python import other code in place of some files, which stay as they are.

A copy of this file is the ``sitecustomize`` of a folder on PYTHONPATH, so it reaches the processes that tests start.
"""

import builtins
import marshal
import mmap
import os
from importlib.machinery import SourceFileLoader

CODE = "code"
"""The file with the marshalled code of each replaced path."""
HITS = "hits"
"""The file in which traced code sets one byte for each statement that runs. All processes share it."""


def install(folder: str) -> None:
    with open(os.path.join(folder, CODE), "rb") as file:
        replaced = marshal.load(file)
    with open(os.path.join(folder, HITS), "r+b") as file:
        builtins.__hits__ = mmap.mmap(file.fileno(), 0)
    get_code = SourceFileLoader.get_code

    def get_replaced_code(loader: SourceFileLoader, name: str) -> object:
        if loader.path in replaced:
            return marshal.loads(replaced[loader.path])
        return get_code(loader, name)

    SourceFileLoader.get_code = get_replaced_code


if __name__ == "sitecustomize":
    install(os.path.dirname(__file__))
