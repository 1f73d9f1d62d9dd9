"""From a command in the tree to a device, and back as an outcome."""
