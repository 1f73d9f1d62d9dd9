"""Common Zigbee products, with the clusters that they have when they are new."""

from __future__ import annotations

from tests.support.zigbee2mqtt import BLIND, BUTTON, CONTACT, LAMP, PLUG, THERMOMETER, Model

IKEA, SIGNIFY = "IKEA of Sweden", "Signify Netherlands B.V."

_BATTERY = {"genPowerCfg": {"batteryPercentageRemaining": 180, "batteryVoltage": 30}}
_SWITCH = {"genOnOff": {"onOff": 0}, "genGroups": {}}
_DIMMER = {**_SWITCH, "genLevelCtrl": {"currentLevel": 254}}
_WHITES = {"colorTemperature": 370, "colorTempPhysicalMin": 250, "colorTempPhysicalMax": 454, "colorMode": 2}
_COLOURS = {**_WHITES, "colorCapabilities": 31, "currentX": 30000, "currentY": 27000}
_ZONE = {"ssIasZone": {"zoneState": 1, "zoneStatus": 0, "iasCieAddr": "0x00124b0000000001", "zoneId": 23}}
_OCCUPANCY = {"msOccupancySensing": {"occupancy": 0, "pirOToUDelay": 0, "motionSensitivity": 2}}
_CLIMATE = {"msTemperatureMeasurement": {"measuredValue": 2150}, "msRelativeHumidity": {"measuredValue": 4500}}
_METER = {
    "haElectricalMeasurement": {"activePower": 0, "rmsVoltage": 230, "rmsCurrent": 0},
    "seMetering": {"currentSummDelivered": 0, "multiplier": 1, "divisor": 100},
}
_THERMOSTAT = {
    "localTemp": 1850,
    "occupiedHeatingSetpoint": 1700,
    "systemMode": 4,
    "runningState": 0,
    "localTemperatureCalibration": 0,
}
_SONOFF_CLUSTER = str(0xFC11)
_VALVE_MOTOR = {
    "childLock": 0,
    "openWindow": 0,
    "frostProtectionTemperature": 700,
    "idleSteps": 300,
    "closingSteps": 280,
    "valveOpeningLimitVoltage": 1600,
    "valveClosingLimitVoltage": 2400,
    "valveMotorRunningVoltage": 1200,
    "temperatureSensorSelect": 0,
}
_VALVE_STATUS = {"lackWaterCloseValveTimeout": 0}

IKEA_BULB = LAMP._replace(clusters=_DIMMER)
IKEA_WHITE_BULB = Model(
    IKEA, "TRADFRI bulb E27 WS opal 980lm", {**_DIMMER, "lightingColorCtrl": {**_WHITES, "colorCapabilities": 16}}
)
HUE_COLOUR_BULB = Model(SIGNIFY, "LCA001", {**_DIMMER, "lightingColorCtrl": _COLOURS}, endpoint=11)
HUE_BULB = Model("Philips", "LWB010", _DIMMER, endpoint=11)
INNR_BULB = Model("innr", "RB 285 C", {**_DIMMER, "lightingColorCtrl": _COLOURS})

SONOFF_PLUG = PLUG
IKEA_PLUG = Model(IKEA, "TRADFRI control outlet", _SWITCH)
INNR_PLUG = Model("innr", "SP 120", {**_SWITCH, **_METER})
SONOFF_RELAY = Model("SONOFF", "01MINIZB", _SWITCH)

KADRILJ = BLIND
FYRTUR = BLIND._replace(name="FYRTUR block-out roller blind")
SONOFF_RADIATOR_VALVE = Model(
    "SONOFF", "TRVZB", {"hvacThermostat": _THERMOSTAT, _SONOFF_CLUSTER: _VALVE_MOTOR, **_BATTERY}, True
)
SONOFF_WATER_VALVE = Model(
    "SONOFF",
    "SWV",
    {"genOnOff": {"onOff": 1}, "msFlowMeasurement": {"measuredValue": 0}, _SONOFF_CLUSTER: _VALVE_STATUS, **_BATTERY},
    True,
)
YALE_LOCK = Model("Yale", "YRD226 TSDB", {"closuresDoorLock": {"lockState": 1}, **_BATTERY}, True)

SONOFF_CONTACT = CONTACT._replace(clusters={**_ZONE, **_BATTERY})
AQARA_CONTACT = Model("LUMI", "lumi.sensor_magnet.aq2", {"genOnOff": {"onOff": 0}}, True)
SONOFF_MOTION = Model("eWeLink", "MS01", {"ssIasZone": {**_ZONE["ssIasZone"], "zoneType": 0x0D}, **_BATTERY}, True)
HUE_MOTION = Model(
    "Philips",
    "SML001",
    {**_OCCUPANCY, "msIlluminanceMeasurement": {"measuredValue": 10001}, **_CLIMATE, **_BATTERY},
    True,
    endpoint=2,
)
SONOFF_THERMOMETER = THERMOMETER
AQARA_THERMOMETER = Model("LUMI", "lumi.weather", {**_CLIMATE, "msPressureMeasurement": {"measuredValue": 1013}}, True)
AQARA_LEAK = Model("LUMI", "lumi.sensor_wleak.aq1", _ZONE, True)
SONOFF_LEAK = Model("SONOFF", "SNZB-05P", {**_ZONE, **_BATTERY}, True)
HEIMAN_SMOKE = Model("HEIMAN", "SmokeSensor-EM", {**_ZONE, **_BATTERY}, True)

IKEA_REMOTE = Model(IKEA, "TRADFRI on/off switch", _BATTERY, True, sends=("genOnOff", "genLevelCtrl"))
SONOFF_BUTTON = BUTTON
AQARA_BUTTON = Model("LUMI", "lumi.remote.b1acn01", {"genMultistateInput": {"presentValue": 255}}, True)

RAIN = str(0xFC03)
_WEATHER = {
    "genPowerCfg": {**_BATTERY["genPowerCfg"], "battery2Voltage": 50},
    "msIlluminanceMeasurement": {"measuredValue": 10001},
    "msPressureMeasurement": {"measuredValue": 1013},
    str(0xFC01): {"windSpeed": 0, "windDirection": 0, "gustSpeed": 0},
    str(0xFC02): {"uvIndex": 0},
    RAIN: {"rainStatus": 0, "precipitation": 1200},
}
SHELLY_WEATHER_STATION = Model("Shelly", "Ecowitt WS90", {**_CLIMATE, **_WEATHER}, True)

_HEATS_AND_COOLS = {**_THERMOSTAT, "occupiedHeatingSetpoint": 2000, "occupiedCoolingSetpoint": 2500}
_ZEN_EXTRAS = {"genIdentify": {}, "genTime": {}, "hvacUserInterfaceCfg": {}, "hvacFanCtrl": {"fanMode": 5}}
ZEN_THERMOSTAT = Model("Zen Within", "Zen-01", {"hvacThermostat": _HEATS_AND_COOLS, **_ZEN_EXTRAS, **_BATTERY})
