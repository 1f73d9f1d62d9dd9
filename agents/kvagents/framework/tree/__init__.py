"""An agent's traffic with the tree: following, writing and reporting."""
