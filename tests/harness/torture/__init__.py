"""A torture test: partitions and kills real nodes under load, records the clients' history, and checks it."""
