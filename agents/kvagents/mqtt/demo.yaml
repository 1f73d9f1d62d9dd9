# The house of kv demo --mqtt.
hosts:
  attic: {broker: {listen: "127.0.0.1:1883"}}
  cellar: {node: {peer: "attic.lan:27590"}, broker: {listen: "127.0.0.1:1884"}}
