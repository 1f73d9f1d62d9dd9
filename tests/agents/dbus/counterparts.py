"""A simulated GX device in a thread of its own, and mosquitto behaving as its broker does."""

import getpass
import json
import subprocess
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress

import aiomqtt
import anyio
from anyio.from_thread import start_blocking_portal
from dbus_fast import MessageType

from kvagents.dbus.access import Address
from kvagents.dbus.simulated import private_daemon, simulated_gx
from kvagents.dbus.venus_dbus import DbusVenus
from kvagents.framework.errors import Failed
from kvnode.testing.processes import free_port

PORTAL = "c0ffee"


class Gx(ExitStack):
    """`bus` is its D-Bus address. close() switches it off."""

    def __init__(self):
        super().__init__()
        self.bus = f"tcp:host=127.0.0.1,port={free_port()}"

    def __enter__(self):
        self.boot()
        return self

    def boot(self):
        self.daemon = self.enter_context(private_daemon(self.bus))
        self._portal = self.enter_context(start_blocking_portal())
        self.hung = set()
        self.drivers = self._enter(simulated_gx(self.bus))

    def _enter(self, manager):
        stack = ExitStack()
        self.callback(stack.close)  # a failing test is not passed into the thread
        return stack.enter_context(self._portal.wrap_async_context_manager(manager))

    def update(self, device, values):
        self._portal.call(self.drivers[device].update, values)

    def lose_device(self, device):
        self._portal.call(self.drivers[device].lose_device)

    def hang(self, device):
        """The driver keeps its name on the bus, and answers no call."""
        driver = self.drivers[device]
        self.hung.add(device)
        driver.bus.raw.remove_message_handler(driver._on_message)
        driver.bus.raw.add_message_handler(lambda message: message.message_type is MessageType.METHOD_CALL)

    def call(self, function, *arguments):
        self._portal.call(function, *arguments)

    def start_broker(self, folder, port, settings=""):
        self.enter_context(mosquitto(folder, port, settings))
        self._enter(bridge(self.bus, port, self.hung))
        return f"mqtt:host=127.0.0.1,port={port}"


@contextmanager
def mosquitto(folder, port, settings=""):
    config = folder / "mosquitto.conf"
    listener = f"listener {port} 127.0.0.1\nallow_anonymous true"
    config.write_text(f"per_listener_settings true\nuser {getpass.getuser()}\n{listener}\n{settings}")
    with subprocess.Popen(["mosquitto", "-c", config], stderr=subprocess.PIPE) as broker:
        try:
            assert any(line.endswith(b" running\n") for line in broker.stderr)
            yield
        finally:
            broker.kill()


@asynccontextmanager
async def bridge(bus, port, hung):
    """As dbus-flashmq documents it: silent until a keep-alive, only the serial retained, no answer to writes.

    A keep-alive is answered from the cache, and a read by the driver, unless that is among the `hung`.
    """
    send, outbox = anyio.create_memory_object_stream(100_000)
    is_awake = False

    def notify(item, _=None):
        if is_awake:
            send.send_nowait(item)

    async def publish():
        async for item in outbox:
            exists = item in venus.items or "/" not in item
            await client.publish(f"N/{PORTAL}/{item}", json.dumps({"value": venus.items.get(item)}) if exists else b"")

    async def serve():
        nonlocal is_awake
        async for message in client.messages:
            verb, _, item = message.topic.value.split("/", 2)
            if item == "keepalive":
                is_awake = True
                is_quiet = b"suppress-republish" in message.payload
                for name in ["heartbeat"] if is_quiet else [*venus.items, "full_publish_completed"]:
                    notify(name)
            elif verb == "R":
                if item.partition("/")[0] not in hung:
                    notify(item)
            else:
                with suppress(Failed):
                    await venus.set(item, json.loads(message.payload)["value"])

    async with send, outbox, DbusVenus.open(Address.parse(bus)) as venus, aiomqtt.Client("127.0.0.1", port) as client:
        await client.subscribe([(f"R/{PORTAL}/#", 0), (f"W/{PORTAL}/#", 0)])
        await client.publish(f"N/{PORTAL}/system/0/Serial", json.dumps({"value": PORTAL}), retain=True)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(publish)
            tasks.start_soon(serve)
            with venus.listening(notify):
                yield
            tasks.cancel_scope.cancel()
