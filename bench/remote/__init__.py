"""The monthly traffic of a remote site at rest: ``sudo python -m bench.remote``. :mod:`.internet` is its network."""
