# The house of kv demo --inv.
hosts:
  attic: {}
  cellar: {node: {peer: "attic.lan:27590"}}
entries:
  inv.net.lan: {prefixes: [192.0.2.0/24], gateway: 1}
