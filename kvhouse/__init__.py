"""A house as one folder of YAML files: ``kv init``, ``plan``, ``apply``, ``up`` and their relatives.

This package builds on the node and on the agents; neither knows it. ``kv`` finds its commands by entry points. The
modules ``compact``, ``losses`` and ``demo`` are programs that are started by name. A folder imports only those above
it in this table.

=============== ========================================================================
folder          job
=============== ========================================================================
files           Reads the files of a house, and compiles them into entries
host            Sets up one host: its folders, keys and list of programs
address         Holds the house's own address on the lead
upkeep          Reports a host's health, and backs it up
programs        Turns the description of a program into the call that runs it
planning        Checks a house, compares it with the tree, and applies it
editing         Rewrites the files of a house, for an export or a rename
importing       Makes a house from the folder of a Home Assistant
trial           Runs a house on trial, and hands its devices over
runtime         Runs a host's programs, in the foreground or under systemd
commands        Defines the commands of ``kv``
testing         Runs whole houses in virtual time, with simulated devices
=============== ========================================================================
"""
