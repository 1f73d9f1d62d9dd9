"""``kv`` for the examples of a page: it finds only the page's nodes, not those of this machine."""

import os
import sys

from kvnode import __main__ as main
from kvnode.cli.connecting import address
from kvnode.service import local_node

if __name__ == "__main__":
    local_node.SERVICE_DIR = "/nonexistent"
    if {"agent", "mqtt", "web"} & set(sys.argv):  # these dial the default port, which the test has replaced
        from kvagents.framework.running import run

        run.DEFAULT_NODE = address.DEFAULT_ADDRESS = local_node.DEFAULT_ADDRESS = os.environ["KVNODE_LISTEN"]
    main.run()
