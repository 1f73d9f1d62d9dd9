"""Generate docs/reference/config.md from schema/node.schema.json. Run by ``make reference``."""

from __future__ import annotations

import json
from pathlib import Path

from kvnode.node.config.load import flag_of, leaves, variable_of

TARGET = Path(__file__).parent / "reference" / "config.md"

HEAD = """\
# Node configuration

<!-- Made by `make reference` from schema/node.schema.json: change that file, not this one. -->

A node takes its settings from four places. Later ones override earlier ones:

1. its defaults;
2. the YAML file that `--config` or the variable `KVNODE_CONFIG` names;
3. the environment, `KVNODE_...`, where an empty variable counts as unset;
4. the command line of `kv node run`, where the option for a list can be repeated.

`kv node run --show-config` with the same options prints each effective setting and its source, then exits.

The file is YAML 1.2, so `on`, `12:30` and `2026-01-01` are text, and `true` and `false` are the only booleans.
Save it as UTF-8, or as UTF-16 with a byte-order mark.
Anchors and tags are refused. Relative paths start from the folder in which the node is started. All errors are
reported at once, with their location:

```text
node.yaml:3: lisen: expected a known key; did you mean listen?
KVNODE_LOG_LEVEL: log.level: expected debug, info, warning or error, found 'all'
```

An unknown key in the file is an error. An unknown variable `KVNODE_...` is ignored,
because container managers set some of their own; the node warns about any that looks mistyped.

A complete example:

```yaml
name: attic
data: /var/lib/kvnode/attic
listen: 192.168.1.20:27590
insecure: true          # no encryption; omit this in a secured cluster
peers:
  - cellar.lan:27590
  - "[fd00::7]:27590"
http: 127.0.0.1:27591
log:
  level: info
  format: json
```

## Settings
"""


def text() -> str:
    """The page."""
    out = [HEAD]
    for key, schema in leaves():
        default = schema.get("default")
        out.append(f"### `{key}`\n")
        out.append(f"{schema['description']}\n")
        out.append(f"* Expects {schema['x-expected']}.")
        if default is not None:
            out.append(f"* Default: `{json.dumps(default).strip(chr(34))}`")
        out.append(f"* `{variable_of(key)}`, `{flag_of(key)}`\n")
    return "\n".join(out)


if __name__ == "__main__":
    TARGET.write_text(text(), encoding="utf-8")
