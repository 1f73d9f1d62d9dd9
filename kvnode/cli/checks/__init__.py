"""Says what a write of configuration will affect, and what is wrong with it."""
