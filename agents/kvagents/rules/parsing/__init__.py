"""Parses entries and files into rules. Pure.

``language`` makes a ``rule``, with ``names`` and ``actions``, which look up points in the ``catalogue``.
"""
