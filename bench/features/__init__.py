"""Every feature through each interface, at three sizes, beside etcd, SQLite or mosquitto: ``python -m bench.features``.

A figure is the CPU time of the caller and all servers together. kvnode runs as a secured house under ``kv up``, and
its commands start without a helper. The rivals run without TLS or logins.

* :mod:`.trial`: rows, groups, and the measurement; :mod:`.systems`: the house and its rivals
* the groups of rows: :mod:`.edits`, :mod:`.house`, :mod:`.agents`, :mod:`.values`, :mod:`.series`, :mod:`.topics`
* :mod:`.commands`: the row of one command or request; :mod:`.untimed`: the commands that have none, and why
"""
