"""The trial of a house: what a plan says about it, and the hand-over."""
