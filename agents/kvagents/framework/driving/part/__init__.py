"""The pieces of an output's state, which ``parts.PartState`` puts together. Pure.

A piece takes events, and decides what they mean for its fields. Any module may read the fields, but no other module
changes them. ``invariants`` checks the invariants that stand beside the fields. Times are monotonic seconds.
"""
