"""Lazy writes that their sender does not wait for."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvnode.codec import client_messages as p

from .calls import result_of, unexpected
from .items import Written, written_of
from .session import Session


class PostedBatch:
    """A batch from :meth:`Client.post_batch`. `ended` is called once, when it is :meth:`done`."""

    __slots__ = ("_call", "_ended", "_is_done")

    def __init__(self, session: Session, request: p.Batch, ended: Callable[[], None]) -> None:
        self._ended: Final = ended
        self._is_done = False
        self._call: Final = session.start(request, request.timeout_ms / 1000, self, read=False, again=True)

    def done(self) -> bool:
        """Return True once the node has answered, or the write has failed."""
        return self._is_done

    def result(self) -> list[Written]:
        """Return the outcome once it is done. Raises the errors of :meth:`Client.batch`."""
        answer = result_of(self._call)
        if not isinstance(answer, p.Wrote):
            raise unexpected(answer)
        return written_of(answer)

    def set_result(self, result: None, /) -> None:
        """Mark the batch as done. Only the session calls this."""
        self._is_done = True
        self._ended()
