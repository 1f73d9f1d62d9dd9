"""From a command in the tree to a device, and back as an outcome.

Agents call ``drive``. To see how it decides, read ``target`` and then ``machine``, which lists the events and the
modules that handle them. docs/internals/outputs.md has the terms and a map of all files.
"""
