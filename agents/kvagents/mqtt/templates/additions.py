"""The filters, functions and tests that Home Assistant adds to Jinja, as far as they need no entities."""

from __future__ import annotations

import base64
import json
import math
import operator
import re
import statistics
import struct
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from jinja2 import Undefined, UndefinedError
from jinja2.sandbox import ImmutableSandboxedEnvironment

_NO_DEFAULT: Final = object()
_TRUE: Final = ("1", "true", "yes", "on", "enable")
_FALSE: Final = ("0", "false", "no", "off", "disable")


def _or_default(call: Callable[[], Any], default: Any) -> Any:
    try:
        return call()
    except (ValueError, TypeError, OverflowError, AttributeError, struct.error):
        if default is _NO_DEFAULT:
            raise
        return default


def _forgiving(function: Callable[[Any], Any]) -> Callable[..., Any]:
    """Give a function of one value the argument `default`, which it returns instead of failing."""
    return lambda value, default=_NO_DEFAULT: _or_default(lambda: function(value), default)


def _of_number(function: Callable[[float], Any]) -> Callable[..., Any]:
    return _forgiving(lambda value: function(float(value)))


def _int(value: Any, default: Any = _NO_DEFAULT, base: int = 10) -> Any:
    try:
        return int(value, base) if isinstance(value, str) else int(value)
    except (ValueError, TypeError, OverflowError):
        return _or_default(lambda: int(float(value)), default)


def _round(value: Any, precision: int = 0, method: str = "common", default: Any = _NO_DEFAULT) -> Any:
    def rounded() -> float:
        number, factor = float(value), 10.0**precision
        if method == "half":
            number = round(number * 2) / 2
        elif method in ("ceil", "floor"):
            number = (math.ceil if method == "ceil" else math.floor)(number * factor) / factor
        else:
            number = round(number, precision)
        return int(number) if precision == 0 else number

    return _or_default(rounded, default)


def _bool(value: Any) -> bool:
    if isinstance(value, (int, float)):
        return value != 0
    word = str(value).strip().lower()
    if word not in _TRUE + _FALSE:
        raise ValueError(f"{value!r} is neither true nor false")
    return word in _TRUE


def _is_number(value: Any) -> bool:
    return not isinstance(value, Undefined) and bool(_or_default(lambda: math.isfinite(float(value)), False))


def _is_defined(value: Any) -> Any:
    if isinstance(value, Undefined):
        raise UndefinedError("a value is undefined")
    return value


def _iif(value: Any, if_true: Any = True, if_false: Any = False, if_none: Any = _NO_DEFAULT) -> Any:
    if value is None and if_none is not _NO_DEFAULT:
        return if_none
    return if_true if value else if_false


def _to_json(value: Any, ensure_ascii: bool = False, pretty_print: bool = False, sort_keys: bool = False) -> str:
    indent, separators = (2, None) if pretty_print else (None, (",", ":"))
    return json.dumps(value, ensure_ascii=ensure_ascii, indent=indent, separators=separators, sort_keys=sort_keys)


def _as_datetime(value: Any) -> datetime:
    if isinstance(value, datetime):
        return value
    return datetime.fromtimestamp(float(value), UTC) if _is_number(value) else datetime.fromisoformat(value)


def _timestamp_custom(
    value: Any, date_format: str = "%Y-%m-%d %H:%M:%S", local: bool = True, default: Any = _NO_DEFAULT
) -> Any:
    zone = None if local else UTC
    return _or_default(lambda: datetime.fromtimestamp(value, UTC).astimezone(zone).strftime(date_format), default)


def _strptime(value: Any, date_format: str, default: Any = _NO_DEFAULT) -> Any:
    return _or_default(lambda: datetime.strptime(value, date_format), default)  # noqa: DTZ007  # the format decides


def _pattern(find: str, ignorecase: bool) -> re.Pattern[str]:
    return re.compile(find, re.IGNORECASE if ignorecase else 0)


def _match(value: Any, find: str = "", ignorecase: bool = False) -> bool:
    return bool(_pattern(find, ignorecase).match(str(value)))


def _search(value: Any, find: str = "", ignorecase: bool = False) -> bool:
    return bool(_pattern(find, ignorecase).search(str(value)))


def _findall(value: Any, find: str = "", ignorecase: bool = False) -> list[Any]:
    return _pattern(find, ignorecase).findall(str(value))


def _replace(value: Any, find: str = "", replace: str = "", ignorecase: bool = False) -> str:
    return _pattern(find, ignorecase).sub(replace, str(value))


def _of_many(function: Callable[[Any], Any]) -> Callable[..., Any]:
    """Let a function of a list also take the items as arguments."""
    return lambda *values: function(values[0] if len(values) == 1 else values)


_FILTERS_AND_FUNCTIONS: Final[dict[str, Callable[..., Any]]] = {
    **{name: _of_number(getattr(math, name)) for name in ("sqrt", "sin", "cos", "tan", "asin", "acos", "atan")},
    "as_datetime": _forgiving(_as_datetime),
    "as_local": lambda value: value.astimezone(),
    "as_timestamp": _forgiving(lambda value: _as_datetime(value).timestamp()),
    "average": _of_many(statistics.fmean),
    "bool": _forgiving(_bool),
    "clamp": lambda value, low, high: max(float(low), min(float(high), float(value))),
    "float": _forgiving(float),
    "iif": _iif,
    "int": _int,
    "is_number": _is_number,
    "log": lambda value, base=math.e, default=_NO_DEFAULT: _or_default(lambda: math.log(float(value), base), default),
    "median": _of_many(statistics.median),
    "pack": lambda value, format: struct.pack(format, value),
    "slugify": lambda value, separator="_": separator.join(re.findall("[a-z0-9]+", str(value).lower())),
    "strptime": _strptime,
    "unpack": lambda value, format, offset=0: struct.unpack_from(format, value, offset)[0],
}
_FILTERS: Final[dict[str, Callable[..., Any]]] = {
    "add": lambda value, amount, default=_NO_DEFAULT: _or_default(lambda: float(value) + amount, default),
    "base64_decode": lambda value, encoding="utf-8": (
        base64.b64decode(value).decode(encoding) if encoding else base64.b64decode(value)
    ),
    "base64_encode": lambda value: base64.b64encode(value.encode() if isinstance(value, str) else value).decode(),
    "bitwise_and": operator.and_,
    "bitwise_or": operator.or_,
    "bitwise_xor": operator.xor,
    "contains": operator.contains,
    "from_hex": bytes.fromhex,
    "from_json": _forgiving(json.loads),
    "is_defined": _is_defined,
    "multiply": lambda value, amount, default=_NO_DEFAULT: _or_default(lambda: float(value) * amount, default),
    "ord": ord,
    "regex_findall": _findall,
    "regex_findall_index": lambda value, find="", index=0, ignorecase=False: _findall(value, find, ignorecase)[index],
    "regex_match": _match,
    "regex_replace": _replace,
    "regex_search": _search,
    "round": _round,
    "timestamp_custom": _timestamp_custom,
    "timestamp_local": _of_number(lambda value: datetime.fromtimestamp(value, UTC).astimezone().isoformat()),
    "timestamp_utc": _of_number(lambda value: datetime.fromtimestamp(value, UTC).isoformat()),
    "to_json": _to_json,
}
_GLOBALS: Final = {
    "e": math.e,
    "pi": math.pi,
    "tau": math.tau,
    "max": max,
    "min": min,
    "timedelta": timedelta,
    "zip": zip,
}
_TESTS: Final[dict[str, Any]] = {
    "contains": operator.contains,
    "datetime": lambda value: isinstance(value, datetime),
    "is_number": _is_number,
    "list": lambda value: isinstance(value, list),
    "match": _match,
    "search": _search,
}


def environment() -> ImmutableSandboxedEnvironment:
    """Return a sandbox with the additions."""
    made = ImmutableSandboxedEnvironment(extensions=["jinja2.ext.loopcontrols", "jinja2.ext.do"])
    made.filters.update(_FILTERS_AND_FUNCTIONS | _FILTERS)
    made.globals.update({**_FILTERS_AND_FUNCTIONS, **_GLOBALS})
    made.tests.update(_TESTS)
    return made


def time_functions(now: float) -> dict[str, Callable[[], datetime]]:
    """Return ``now`` and ``utcnow`` for a time in seconds since 1970."""
    moment = datetime.fromtimestamp(now, UTC)
    return {"now": moment.astimezone, "utcnow": lambda: moment}
