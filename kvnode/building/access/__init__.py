"""Rights that depend on the people and devices of a house. ``policy`` offers them to the node."""
