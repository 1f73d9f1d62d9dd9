"""A house's daily work, done by kvnode and by what it replaces, in one run: ``python -m bench.house --help``.

* :mod:`.job`: the devices and their messages
* :mod:`.system`: what a system must offer; :mod:`.kv`, :mod:`.installed`, :mod:`.field` and :mod:`.others`: the systems
* :mod:`.installation`: kvnode on Home Assistant's Python
* :mod:`.machine`: systemd in a container
* :mod:`.usage`: CPU time, disk writes and memory of processes
* :mod:`.measure`: the phases of a run
* :mod:`.boot`: the start of a family's house after a power cut, with a command of its own
* :mod:`.hotel`: the start of a large building, with a command of its own
"""
