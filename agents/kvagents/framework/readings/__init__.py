"""From a device to the tree, and from the tree to a controller."""
