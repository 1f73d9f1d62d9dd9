"""A stand-in for Akumuli that keeps points in memory. It takes RESP writes and answers select queries."""

from __future__ import annotations

import argparse
import json
import re
import threading
from contextlib import suppress
from random import Random
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import Final, Self

from kvagents.framework.cli.simulator import announce
from kvagents.framework.testing.http_server import LocalServer, Request, Response
from kvagents.series.akumuli.client import stamp, time_of

LONGEST_LINE: Final = 1_024
MOST_TAGS: Final = 32
EARLY_ERRORS: Final = 0.15
"""The share of failed queries that end before their reply has begun. Those get status 400, and the others 200."""


class _Ingest(StreamRequestHandler):
    server: SimulatedAkumuli

    def handle(self) -> None:
        """Silent on success. An error ends the connection, and the rest of the input is lost."""
        with suppress(OSError):
            while series := self.rfile.readline(LONGEST_LINE):
                if self.server.hang_up_after == 0:
                    self.server.hang_up_after = -1
                    self.rfile.read()
                    return
                self.server.hang_up_after -= 1
                try:
                    self.server.add(series.decode(), *(self.rfile.readline(LONGEST_LINE).decode() for _ in range(2)))
                except ValueError as error:
                    self.wfile.write(f"-{error}\r\n".encode())
                    return


class SimulatedAkumuli(ThreadingTCPServer):
    """Serves on the loopback interface during a ``with`` block. `series` has the points, with times in microseconds."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, port: int = 0, http_port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), _Ingest)
        self.http: Final = LocalServer(self._answer, http_port)
        self.host: Final = f"127.0.0.1:{self.server_address[1]}"
        self.series: dict[str, list[tuple[int, float]]] = {}
        self.hang_up_after = -1
        """Lose the rest of a connection's input after this many points, once."""
        self.has_aborted = False
        """True once a name with an apostrophe has broken its SQL. It then takes and answers nothing."""
        self._random: Final = Random(0)

    def __enter__(self) -> Self:
        self.http.__enter__()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()
        self.http.__exit__()

    def add(self, series: str, time: str, value: str) -> None:
        """Store one point from its three lines. Raises ValueError, or OSError once it has aborted."""
        self.has_aborted |= "'" in series
        if self.has_aborted:
            raise ConnectionAbortedError
        name, *tags = re.split(r"(?<!\\) +", series[1:].strip())[: 1 + MOST_TAGS]
        if "|" in name:
            raise ValueError("PARSER a compound name needs an array of values")
        if not (series.endswith("\r\n") and value.endswith("\r\n") and tags) or any(t.count("=") != 1 for t in tags):
            raise ValueError("PARSER invalid series name format")
        micros = int(time[1:]) // 1_000 if time.startswith(":") else time_of(time[1:].strip())
        points = self.series.setdefault(" ".join([name, *sorted(tags)]), [])
        if points and micros < points[-1][0]:
            raise ValueError("DB late write")
        points.append((micros, float(value[1:])))

    def _answer(self, request: Request) -> Response:
        if self.has_aborted:
            return Response(status=503)
        if request.path != "/api/query":
            return Response({}, 200 if request.path == "/api/stats" else 404)
        try:
            query = json.loads(request.body)
            metric, start, end = query["select"], time_of(query["range"]["from"]), time_of(query["range"]["to"])
        except (ValueError, KeyError):
            return self._error(b"-query parsing error\r\n", early=b"-query parsing error\r\n")
        if metric.startswith("!"):  # that marks an event
            return self._error(b"-query parsing error\r\n", early=b"-query parsing error\r\n")
        wanted = [{f"{tag}={text}" for text in texts} for tag, texts in query.get("where", {}).items()]
        names = [s for s in list(self.series) if s.split()[0] == metric and all(w & set(s.split()) for w in wanted)]
        if not names:
            return self._error(b"-not found\r\n", early=b"-\r\n")
        rows = [(t, name, v) for name in names for t, v in self.series[name] if start <= t < end or end < t <= start]
        rows = sorted(rows, reverse=end < start)[: query.get("limit")]
        return Response("".join(f"+{name}\r\n+{stamp(t)}\r\n+{v:.17g}\r\n" for t, name, v in rows).encode())

    def _error(self, text: bytes, *, early: bytes) -> Response:
        if self._random.random() < EARLY_ERRORS:
            return Response(early, 400)
        return Response(text)


def main() -> None:
    """Serve until interrupted."""
    parser = argparse.ArgumentParser(prog="kv agent simulate akumuli", description=__doc__)
    parser.add_argument("--port", type=int, default=8282, help="for writes (default: 8282)")
    parser.add_argument("--http-port", type=int, default=8181, help="for queries (default: 8181)")
    args = parser.parse_args()
    with SimulatedAkumuli(args.port, args.http_port) as server, suppress(KeyboardInterrupt):
        announce(f"simulated Akumuli on {server.host}, queries on {server.http.host}")
        threading.Event().wait()


if __name__ == "__main__":
    main()
