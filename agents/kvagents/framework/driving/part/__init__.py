"""The pieces of an output's state, which ``parts.PartState`` puts together. Pure.

Any module may read a piece, but only its own methods assign to its fields. So each file here shows all of its
transitions. Times are monotonic seconds.
"""
