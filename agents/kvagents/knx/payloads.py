"""Converts between telegram payloads and plain values, with xknx. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime, time
from enum import Enum
from functools import lru_cache
from typing import Any

from xknx.dpt.dpt import DPTBase, DPTComplex, DPTComplexData
from xknx.dpt.dpt_10 import KNXTime
from xknx.dpt.dpt_11 import KNXDate
from xknx.dpt.dpt_19 import KNXDateTime
from xknx.dpt.payload import DPTArray, DPTBinary
from xknx.exceptions import ConversionError, CouldNotParseTelegram


def decoded(number: str, payload: DPTArray | DPTBinary) -> Any:
    """Decode a payload of the type `number`. Raises ValueError."""
    try:
        return _plain(transcoder_of(number).from_knx(payload))
    except (ConversionError, CouldNotParseTelegram) as error:
        raise ValueError(f"it is not of type {number}: {_reason(error)}") from None


def encoded(number: str, value: Any) -> DPTArray | DPTBinary:
    """Encode a value as the type `number`. Raises ValueError."""
    transcoder = transcoder_of(number)
    try:
        return transcoder.to_knx(_structure(transcoder, value))
    except (ConversionError, ValueError, TypeError, KeyError, AttributeError) as error:
        raise ValueError(f"{value!r} does not fit the type {number}: {_reason(error)}") from None


@lru_cache(512)
def transcoder_of(number: str) -> type[DPTBase]:
    """Return the class for a type. Raises ValueError."""
    found = DPTBase.parse_transcoder(number)
    if found is None:
        raise ValueError(f"the data point type {number} is not known")
    return found


def _plain(value: Any) -> Any:
    if isinstance(value, Enum):
        return value.name.lower()
    if isinstance(value, KNXTime):
        return value.as_time().isoformat()
    if isinstance(value, KNXDate):
        return value.as_date().isoformat()
    if isinstance(value, KNXDateTime):
        found = value.as_datetime()
        return found.astimezone() if found.tzinfo is None else found
    if isinstance(value, DPTComplexData):
        return {key: _plain(part) for key, part in value.as_dict().items()}
    return value


def _structure(transcoder: type[DPTBase], value: Any) -> Any:
    """Convert a value to the structure that xknx expects."""
    if not issubclass(transcoder, DPTComplex):
        return value
    kind = transcoder.data_type
    if kind is KNXTime and isinstance(value, str):
        return KNXTime.from_time(time.fromisoformat(value))
    if kind is KNXDate and isinstance(value, str):
        return KNXDate.from_date(date.fromisoformat(value))
    if kind is KNXDateTime and isinstance(value, datetime):
        return KNXDateTime.from_datetime(value.astimezone().replace(tzinfo=None))
    return kind.from_dict(value) if isinstance(value, Mapping) else value


def _reason(error: Exception) -> str:
    return str(getattr(error, "description", error)).partition("\n")[0] or type(error).__name__
