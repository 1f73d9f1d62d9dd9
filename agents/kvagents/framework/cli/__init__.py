"""``kv agent``, and the parts from which agents build their own commands, demos and pages."""
