"""The ``kv`` command. docs/reference/cli.md describes it for its users.

The node and the client never import this package. The house and the agents build their commands on its
options, sessions, output and errors. A plug-in gets these from ``kvagents.framework.cli.console``.
"""
