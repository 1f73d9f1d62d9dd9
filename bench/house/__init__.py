"""A house's daily work, done by kvnode and by what it replaces, in one run: ``python -m bench.house --help``.

* :mod:`.job`: the devices and their messages
* :mod:`.system`: what a system must offer; :mod:`.kv`, :mod:`.field` and :mod:`.others`: the systems
* :mod:`.installation`: kvnode on Home Assistant's Python
* :mod:`.usage`: CPU time, disk writes and memory of processes
* :mod:`.measure`: the phases of a run
* :mod:`.hotel`: the start of a large building, with a command of its own
"""
