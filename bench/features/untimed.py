"""The commands that have no row, by reason. A test makes sure that each command has a row or stands here."""

from __future__ import annotations

from typing import Final

UNTIMED: Final = {
    "It talks to a device or another system, whose pace decides. Most agents have a benchmark of their own.": """
        cal scan; dbus; esphome; gpio; hass adopt; hass check; homekit; http; knx monitor; knx read; knx scan;
        knx write; meter; modbus bind; modbus dump; modbus identify; modbus read; modbus scan; modbus write; notify;
        ocpp; onewire; satellite; trial; wago
    """,
    "It runs until it is stopped, or as long as another program does.": """
        agent run; agent simulate; bench; demo; errors watch; event watch; job run; lock; mqtt serve; node run; up
    """,
    "It sets up or restores a machine.": """
        agent install; agent new; agent restart; agent uninstall; cluster; hass setup; init; mqtt import; mqtt install;
        mqtt uninstall; node; plugins; restore; series backup; store restore; web
    """,
    "It needs a second node, or the traces of a fault. bench and bench.growth time replication.": """
        agent take; conflicts resolve; conflicts show; diff; errors ack; errors show; gc; partitions; quarantine; verify
    """,
    "It needs a plant and its past. bench.energy and bench.history time planning and bills.": """
        ems; heat; series correct; series energy
    """,
    "It handles one item, like a command that has a row.": """
        agent admit; cal ack; cal remove; hass expose; hass move; hass off; hass unexpose; inv free; inv host remove;
        inv host set; inv link; inv net remove; inv net set; inv port; inv rename; inv trace; inv unlink; inv vlan;
        job list; job show; mqtt kick; mqtt login; mqtt replace; mqtt sessions; mqtt user; revoke; type delete;
        type list; user invite; user join; user password; user remove; user token
    """,
    "Its cost depends on no data.": "agent list; completion; help; modbus devices; util; version",
    "Only moat-kv writes its input.": "import moat",
}
"""Each text names commands, or groups of them, separated by semicolons."""
