"""Our parsers against dsmr-parser and smllib, which have met many real meters."""

import pytest
from dsmr_parser import telegram_specifications
from dsmr_parser.parsers import TelegramParser
from hypothesis import given, settings
from hypothesis import strategies as st
from smllib import SmlStreamReader

from kvagents.meter import dsmr, sml
from kvagents.meter.reader import Reader

TOTALS = {
    "1.8.1": "ELECTRICITY_USED_TARIFF_1",
    "1.8.2": "ELECTRICITY_USED_TARIFF_2",
    "2.8.1": "ELECTRICITY_DELIVERED_TARIFF_1",
    "2.8.2": "ELECTRICITY_DELIVERED_TARIFF_2",
}
NEW_GAS = "0-1:24.2.1(260101120000W)({:09.3f}*m3)"
OLD_GAS = "0-1:24.3.0(260101120000)(00)(60)(1)(0-1:24.2.1)(m3)\r\n({:09.3f})"
VERSIONS = {  # the formats of totals and of power, the line for gas, and its name in dsmr-parser
    "V2_2": ("09.3f", "07.2f", OLD_GAS, "GAS_METER_READING"),
    "V3": ("09.3f", "06.2f", OLD_GAS, "GAS_METER_READING"),
    "V4": ("010.3f", "06.3f", NEW_GAS, "HOURLY_GAS_METER_READING"),
    "V5": ("010.3f", "06.3f", NEW_GAS, "MBUS_METER_READING"),
}


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
@settings(max_examples=30)
@given(st.lists(st.floats(0, 99_999), min_size=5, max_size=5), st.floats(0, 99), st.floats(0, 99))
def test_p1_readings_equal_those_of_dsmr_parser(version, totals, imported, exported):
    total, power, gas, gas_name = VERSIONS[version]
    lines = [
        "/ABC5 meter\r\n",
        "0-0:96.14.0(0001)",
        *(f"1-0:{name}({kwh:{total}}*kWh)" for name, kwh in zip(TOTALS, totals, strict=False)),
        f"1-0:1.7.0({imported:{power}}*kW)",
        f"1-0:2.7.0({exported:{power}}*kW)",
        "0-1:24.1.0(003)",
        gas.format(totals[-1]),
        "!",
    ]
    text = "\r\n".join(lines)
    text += f"{dsmr.checksum(text.encode()):04X}\r\n" if gas is NEW_GAS else "\r\n"
    theirs = TelegramParser(getattr(telegram_specifications, version)).parse(text, throw_ex=True)

    def value(name):
        meter = theirs.get_mbus_device_by_channel(1) if name.startswith("MBUS") else theirs
        return float(getattr(meter, name).value)

    kwh = [value(name) for name in TOTALS.values()]
    expected = {
        "power": 1000 * (value("CURRENT_ELECTRICITY_USAGE") - value("CURRENT_ELECTRICITY_DELIVERY")),
        "energy": sum(kwh[:2]),
        "exported": sum(kwh[2:]),
        "gas": value(gas_name),
    }
    (ours,) = Reader().feed(text.encode())
    assert ours.readings() == pytest.approx(expected, rel=0, abs=1e-4)


@st.composite
def sml_values(draw):
    """A scaler, and an integer of any width, as some meters leave out leading bytes."""
    size, is_signed = draw(st.integers(1, 8)), draw(st.booleans())
    number = draw(st.binary(min_size=size, max_size=size))
    scaler = draw(st.integers(-4, 3)).to_bytes(1, signed=True)
    return b"\x52" + scaler + bytes([(0x50 if is_signed else 0x60) + size + 1]) + number


NAMES = st.sampled_from([(1, 8, 0), (2, 8, 0), (1, 8, 1), (16, 7, 0), (36, 7, 0), (31, 7, 0), (32, 7, 0)])


@pytest.mark.slow
@settings(max_examples=100)
@given(st.dictionaries(NAMES, sml_values(), min_size=1))
def test_sml_registers_equal_those_of_smllib(values):
    entries = b"".join(
        bytes([0x77, 0x07, 1, 0, *name, 255]) + b"\x01\x01\x62\x1b" + value + b"\x01" for name, value in values.items()
    )
    response = b"\x77\x01\x04SIM\x01\x01" + bytes([0x70 + len(values)]) + entries + b"\x01\x01"
    message = b"\x76\x02\x01\x62\x00\x62\x00\x72\x63\x07\x01" + response
    message += b"\x63" + sml.checksum(message) + b"\x00"
    padding = -len(message) % 4
    frame = sml.START + message.replace(sml.ESCAPE, sml.ESCAPE * 2) + bytes(padding) + sml.END + bytes([padding])
    frame += sml.checksum(frame)
    oracle = SmlStreamReader()
    oracle.add(frame)
    (theirs,) = oracle.get_frame().parse_frame()
    expected = {tuple(bytes.fromhex(one.obis)[2:5]): one.get_value() for one in theirs.message_body.val_list}
    (ours,) = Reader().feed(frame)
    assert ours.registers == pytest.approx(expected, rel=1e-12)
