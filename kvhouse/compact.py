"""``python -m kvhouse.compact LINEUP``, as ``kv up --install --compact`` runs it.

Units on users' disks name this module, so it must keep its name.
"""

import sys
from functools import partial
from pathlib import Path

from kvhouse.runtime.compact import main
from kvhouse.runtime.supervisor import reporting

if __name__ == "__main__":
    sys.exit(reporting(partial(main, Path(sys.argv[1]))))
