"""Renders Jinja templates as Home Assistant does, within limits.

Any MQTT client can announce a template. Jinja's sandbox keeps a template from reaching Python's internals, but not from
looping or allocating without end. Templates therefore run in a child process (:mod:`.worker`), whose CPU time and
memory the kernel limits. This module imports nothing, so that the child starts quickly.
"""
