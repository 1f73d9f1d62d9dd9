"""Ways to carry frames between processes: TCP, Unix sockets, serial lines, and memory for tests.

A transport dials and listens; both produce a :class:`~kvnode.transport.connection.Connection`. Everything above this
package is the same on each of them, and so is the contract suite (:mod:`tests.harness.transport_contract`).
"""
