"""Helpers that nodes, clients and agents share. The meaning of a building's values is in :mod:`kvnode.model`.

Clocks, counters and error records are at the top. The rest is in the packages ``text``, ``checking``, ``system`` and
``importing``.

Plug-ins should need only :class:`kvnode.data.errors.ErrorRecord` and :class:`kvnode.data.errors.Severity`.
"""
