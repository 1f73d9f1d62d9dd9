"""A house as one folder of YAML files: ``kv init``, ``plan``, ``apply``, ``up`` and their relatives.

This package builds on the node and on the agents; neither knows it. ``kv`` finds its commands by entry points.

=========== ==========================================================================
module      job
=========== ==========================================================================
documents   parse a file, with the position of every key
folder      merge the files of a folder
compiling   turn values, rules and agents into entries of the tree
options     check the options of a host's programs
checks      find mistakes across agents
changes     compare files, tree and the record of the last apply
grants      derive each agent's rights, and sign them
applying    read the tree, and write the changes in one batch
replay      run changed rules on the recorded past
hosts       the programs of a host, and where their files are
supervisor  run programs as child processes
compact     run those that touch no hardware in one process
founding    give a host its keys and secrets
running     prepare a host
foreground  start its programs in order
readiness   wait until its agents have declared their points
units       run programs as systemd services instead
standin     replace devices for a simulation
renaming    rewrite a path in files and entries
moving      carry out a rename
schema      the JSON Schema for editors
archive     back up and restore a host
=========== ==========================================================================
"""
