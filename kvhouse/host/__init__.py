"""Sets up one host: its folders, keys and list of programs.

Start with ``hosts``. ``agreeing`` keeps a host's settings like those of the last apply.
"""
