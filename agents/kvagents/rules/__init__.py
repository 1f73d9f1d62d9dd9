"""Rules: home automation without code, one entry of the tree for each rule.

``agent`` is the agent kind, and ``command`` is ``kv rules``. ``overview`` reads all rules with their state.
A folder imports only those above it in this table.

=============== ========================================================================
folder          job
=============== ========================================================================
parsing         Parses entries and files into rules. Pure
checking        Finds mistakes in rules, and explains how they were read. Pure
model           Holds the inputs of the rules, and the state of each. Pure
arbitration     Decides between rules that set one device, and makes the commands. Pure
engine          Decides when a rule runs, and carries out its steps. Pure
simulation      Runs rules in virtual time, on simulated or recorded values
home_assistant  Translates the automations of Home Assistant
trial           Compares rules on trial with what the house does
runtime         Connects the engine to the tree
cli             Holds the larger parts of ``kv rules``
page            Shows and edits rules on the page
=============== ========================================================================
"""
