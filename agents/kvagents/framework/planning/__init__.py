"""From the entries of a configuration to a plan. Pure."""
