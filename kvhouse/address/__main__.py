"""``python -m kvhouse.address ADDRESS NODE``, as ``kv up --install`` runs it.

Units on users' disks name this module, so it must keep its name.
"""

import sys

from kvhouse.address.keeper import launch

sys.exit(launch(*sys.argv[1:]).run())
