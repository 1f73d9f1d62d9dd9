"""A soak test: runs real nodes under steady load, and looks for leaks (``python -m tests.harness.soak``).

The load writes and deletes a fixed set of paths, so live data is bounded and any further growth is a leak. Meanwhile
clients come and go, links are cut, and one node is restarted repeatedly. Memory, descriptors and latency are judged on
the other nodes, which run throughout.
"""
