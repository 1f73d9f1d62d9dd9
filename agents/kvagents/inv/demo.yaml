# A network, whose hosts get their addresses from the inventory.
entries:
  inv.net.lan:
    prefixes: ["192.0.2.0/24"]
    gateway: 1
# $ kv inv host add printer --net lan
# $ kv inv host add camera --net lan
# $ kv inv export hosts
# $ kv inv check
