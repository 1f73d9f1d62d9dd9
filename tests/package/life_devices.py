"""The MQTT plugs of test_life.py, and a device that answers to lamp.local. Arguments: FOLDER OWN_ADDRESS BROKER.

FOLDER has the file `token`, and gets the log `commands` and a file with each plug's state. Like much firmware, the
plugs keep their state when the broker goes, and return with a new client id and without a session. The log also
has the changes of the Modbus pump.
"""

from __future__ import annotations

import itertools
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

from paho.mqtt.client import MQTT_ERR_SUCCESS, CallbackAPIVersion, Client
from pymodbus.client import ModbusTcpClient
from pymodbus.exceptions import ModbusException
from zeroconf import ServiceInfo, Zeroconf

PLUGS = ("heater", "valve")


def log_pump(folder: Path, address: str) -> None:
    client = ModbusTcpClient(address, timeout=1, retries=0)  # it waits out each retry on a broken connection
    was_on = False
    while True:
        with suppress(ModbusException), (folder / "commands").open("a") as log:
            is_on = client.read_coils(0).bits[0]
            if is_on != was_on:
                log.write(f"pump {is_on}\n".lower())
            was_on = is_on
        time.sleep(0.1)


def main(folder: Path, own_address: str, broker: str) -> None:
    def on_connect(client, *_):
        for plug in PLUGS:
            client.subscribe(f"{plug}/set")
            client.publish(f"{plug}/state", (folder / plug).read_bytes(), retain=True)

    def on_command(client, _, message):
        plug = message.topic.removesuffix("/set")
        (folder / plug).write_bytes(message.payload)
        with (folder / "commands").open("a") as log:
            log.write(f"{plug} {message.payload.decode()}\n")
        client.publish(f"{plug}/state", message.payload, retain=True)

    for plug in PLUGS:
        (folder / plug).write_text("false")
    threading.Thread(target=log_pump, args=(folder, own_address), daemon=True).start()
    service = "_modbus._tcp.local."
    lamp = ServiceInfo(service, f"lamp.{service}", port=503, server="lamp.local.", parsed_addresses=[own_address])
    Zeroconf(interfaces=[own_address]).register_service(lamp)
    for number in itertools.count():
        client = Client(CallbackAPIVersion.VERSION2, f"plugs-{number}")
        client.on_connect = on_connect
        client.on_message = on_command
        with suppress(OSError):
            client.username_pw_set("plugs", (folder / "token").read_text())
            client.connect(broker, keepalive=10)
            while client.loop() == MQTT_ERR_SUCCESS:
                pass
        time.sleep(1)


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
