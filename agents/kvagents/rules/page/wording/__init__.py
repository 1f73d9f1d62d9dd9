"""Says what a rule means, and why it has run, as phrases that a page translates and fills in. Pure.

`phrases` has the format, `subjects` resolves names, `expressions` and `steps` word the parts of a rule, `sentences`
the whole, and `runs` its trace. Nothing that a rule says may be left out of its sentences.
"""
