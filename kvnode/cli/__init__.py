"""The ``kv`` command. docs/reference/cli.md describes it for its users.

The node and the client never import this package. The house and the agents build their commands on its
options, sessions, output and errors. A plug-in gets these from ``kvagents.framework.cli.console``.

=============== ========================================================================
folder          job
=============== ========================================================================
launcher        Hands a data command to a process that has done the imports
commands        Defines the commands, one in each file
arguments       Parses and completes the command line, and hints at what was meant
connecting      Finds a node, and connects to it
inputs          Reads values and rows from files and standard input
output          Prints results and progress
entries         Reads and writes values, counters and devices
checks          Says what a write of configuration will affect, and what is wrong with it
trust           Handles keys, rights and secrets
processes       Runs, connects and ends other processes
benchmark       Measures a node or a store
=============== ========================================================================
"""
