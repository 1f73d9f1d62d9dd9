"""The log of the embedded store."""

from kvagents.series.log import Frame, Log


def test_it_is_synced_on_a_system_without_fdatasync(tmp_path, monkeypatch):
    monkeypatch.delattr("os.fdatasync")
    frame = Frame(1, [1], [0], [21.5])
    log = Log(tmp_path, 0)
    log.append(frame)
    log.turn()
    assert list(Log(tmp_path, 0).frames()) == [frame]
