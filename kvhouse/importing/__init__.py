"""``kv init --from``: turns the folder of a Home Assistant into the files of a house.

`source` reads the folder. `knx`, `modbus` and `mqtt` convert their sections into the entities of a `draft`. `house`
adds the rules, leaves out whatever ``kv plan`` would refuse, and has `writing` lay out the files and the report.
"""
