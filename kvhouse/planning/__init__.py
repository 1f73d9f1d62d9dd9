"""Checks a house, compares it with the tree, and applies it.

Start with ``applying``. It reads the ``tree``, and writes the ``changes`` in one batch.
"""
