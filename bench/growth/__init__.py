"""How cost grows with nodes, keys, watchers and value size, extrapolated to a thousand nodes.

    python -m bench.growth nodes       3 to 30 nodes in five shapes: real replicas on virtual time (some minutes)
    python -m bench.growth heal        3 to 20 nodes: one was cut off, both sides wrote (the same way)
    python -m bench.growth confirmed   3 and 30 nodes: writes that wait for a peer (the same way)
    python -m bench.growth filtered    relays with filtered replicas, 10 to 1 000 nodes (the same way)
    python -m bench.growth hubs        40 members with 25 restarts each: the longest turn of a hub (the same way)
    python -m bench.growth hosts       3 to 40 hosts with agents and the election: at rest, and one restart (minutes)
    python -m bench.growth keys        1 000 to 1 000 000 keys: real nodes
    python -m bench.growth watchers    1 to 1 000 watchers: a real node
    python -m bench.growth values      10 bytes to 1 MiB: two real nodes
    python -m bench.growth thousand    fits of `nodes` and `filtered`, carried on to 1 000 nodes
    python -m bench.growth plot        draws docs/reference/growth/*.svg from the results

Results go to `bench/growth/results`; sizes may follow the name: `python -m bench.growth keys 1000 10000`.
"""
