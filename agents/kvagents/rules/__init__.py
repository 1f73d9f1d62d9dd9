"""Rules: home automation without code, one entry of the tree for each rule.

``agent`` is the agent kind, and ``command`` is ``kv rules``.

=============== ========================================================================
folder          job
=============== ========================================================================
parsing         Parses entries and files into rules. Pure
checking        Finds mistakes in rules, and explains how they were read. Pure
engine          Decides when a rule runs, and carries out its steps. Pure
arbitration     Decides between rules that set one device, and makes the commands. Pure
runtime         Connects the engine to the tree
simulation      Runs rules in virtual time, on simulated or recorded values
cli             Holds the larger parts of ``kv rules``
trial           Compares rules on trial with what the house does
page            Shows and edits rules on the page
home_assistant  Translates the automations of Home Assistant
=============== ========================================================================
"""
