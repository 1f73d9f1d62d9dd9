"""Lists what a node needs of its host. Pure."""

from __future__ import annotations

from pathlib import Path

from kvnode.node.config.model import NodeConfig
from kvnode.service.needs import DeviceFile, ListeningPort, Need, SecretFile


def node_label(config: NodeConfig) -> str:
    """Return the node's name in findings."""
    return f"the node {config.name}"


def needs_of_node(config: NodeConfig) -> list[Need]:
    """Return its ports, its serial lines with their keys, and its own key."""
    needs: list[Need] = []
    for address in (config.listen_address, config.http_address):
        if address is not None and address.kind == "tcp":
            needs.append(ListeningPort(address.host, address.port))
    for peer in config.peer_addresses:
        if peer.kind == "serial":
            needs.append(DeviceFile("serial", peer.path))
            if peer.line.key_file:
                needs.append(SecretFile(Path(peer.line.key_file).expanduser()))
    if config.data_dir is not None:
        needs.append(SecretFile(config.data_dir / "key.pem", is_optional=True))
    return needs
