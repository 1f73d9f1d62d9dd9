"""A node that has only a serial line joins a secured cluster, as the guide says."""

from pathlib import Path

import pytest

from kvnode.testing.processes import NodeProcess
from tests.harness.cable import Cable
from tests.support.commands import kv_here

__all__ = ["kv_here"]


@pytest.mark.integration
def test_an_invitation_file_needs_no_network(kv_here, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with Cable(tmp_path) as cable:
        house, shed = (
            NodeProcess(
                name, tmp_path, peers=[f"serial:{port}"], socket=tmp_path / f"{name}.sock", args=["--no-discover"]
            )
            for name, port in zip(("house", "shed"), cable.ports, strict=True)
        )
        invitation = shed.data / "invitation"
        invitation.parent.mkdir()
        monkeypatch.setenv("KV_NODE", f"unix:{tmp_path}/house.sock")
        with house:
            assert kv_here("cluster", "provision", f"{tmp_path}/house.sock").code == 0
            assert kv_here("cluster", "invite", "shed", "--file", str(invitation)).code == 0
            with shed:
                assert kv_here("set", "door", "unlocked", "--ack", "peer:1", "--timeout", "60").code == 0
        assert not invitation.exists()
        assert b"unlocked" not in cable.sent[0]
