"""Metrics as values, and their Prometheus text form (exposition format 0.0.4). Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final, Literal

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

_NAME: Final = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*")
_LABEL: Final = re.compile(r"(?!__)[a-zA-Z_][a-zA-Z0-9_]*")

Labels = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Metric:
    """A metric family: its name, help text, and one sample per label set (``()`` for a lone sample).

    A counter's name ends in ``_total``. Units are base units and appear in the name (``_seconds``, ``_bytes``). Raises
    ValueError for a name or label that Prometheus would reject.
    """

    name: str
    kind: Literal["counter", "gauge"]
    help: str
    samples: Mapping[Labels, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not _NAME.fullmatch(self.name):
            raise ValueError(f"{self.name!r} is not a valid metric name")
        if (self.kind == "counter") != self.name.endswith("_total"):
            raise ValueError(f"{self.name}: a name must end in _total if and only if it is a counter")
        for labels in self.samples:
            for label, _ in labels:
                if not _LABEL.fullmatch(label):
                    raise ValueError(f"{self.name}: {label!r} is not a valid label name")


def gauge(name: str, help: str, value: float | Mapping[Labels, float]) -> Metric:
    """Build a gauge, whose value can go up and down."""
    return Metric(name, "gauge", help, value if isinstance(value, Mapping) else {(): value})


def counter(name: str, help: str, value: float | Mapping[Labels, float]) -> Metric:
    """Build a counter, whose value only grows while the process runs."""
    return Metric(name, "counter", help, value if isinstance(value, Mapping) else {(): value})


def by_label(label: str, values: Mapping[str, float]) -> dict[Labels, float]:
    """Return one sample for each key, with the key as the value of `label`."""
    return {((label, key),): value for key, value in sorted(values.items())}


def render(metrics: Iterable[Metric]) -> str:
    """Render the metrics in the text format. Raises ValueError on a duplicate name."""
    lines: list[str] = []
    seen: set[str] = set()
    for metric in metrics:
        if metric.name in seen:
            raise ValueError(f"the metric {metric.name} is defined twice")
        seen.add(metric.name)
        lines.append(f"# HELP {metric.name} {_escape(metric.help)}")
        lines.append(f"# TYPE {metric.name} {metric.kind}")
        lines += [f"{metric.name}{_labels(labels)} {_number(value)}" for labels, value in metric.samples.items()]
    return "".join(f"{line}\n" for line in lines)


def _labels(labels: Labels) -> str:
    if not labels:
        return ""
    return "{" + ",".join(f'{name}="{_escape(value, quotes=True)}"' for name, value in labels) + "}"


def _escape(text: str, *, quotes: bool = False) -> str:
    text = text.replace("\\", "\\\\").replace("\n", "\\n")
    text = text.replace('"', '\\"') if quotes else text
    # Half a surrogate pair has no UTF-8 form.
    return text.encode("utf-8", "replace").decode()


def _number(value: float) -> str:
    if value != value:
        return "NaN"
    if value in (float("inf"), float("-inf")):
        return "+Inf" if value > 0 else "-Inf"
    return str(int(value)) if value == int(value) and abs(value) < 1 << 53 else repr(float(value))
