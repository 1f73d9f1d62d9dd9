// Runs the real Z-Wave JS UI on the mock controller of Z-Wave JS. zwave.py starts and controls it.
//
// The arguments are the controller's port, and the file descriptor for replies. The test sends one JSON request per line
// on standard input, and gets one JSON reply per line.
const fs = require("node:fs");
const path = require("node:path");
const readline = require("node:readline");

// These are the builds that Z-Wave JS UI loads too, which halves the time to start.
const load = (file) => require(path.join(process.env.NODE_PATH, file));
const { NotificationCCReport } = load("@zwave-js/cc/build/esm/index.js");
const { CommandClasses } = load("@zwave-js/core/build/esm/index.js");
const { MockController, ccCaps, createMockZWaveRequestFrame } = load("@zwave-js/testing/build/esm/index.js");

// The mock would announce itself by multicast.
require("@homebridge/ciao").getResponder = () => ({ createService: () => ({ advertise: async () => {} }) });
const { MockServer } = load("zwave-js/build/esm/Testing.js");

// The mock expects one frame or acknowledgement in each chunk, but TCP joins and splits them.
const START_OF_FRAME = 1;
const takeFrame = MockController.prototype.serialOnData;
let unread = Buffer.alloc(0);
MockController.prototype.serialOnData = async function (chunk) {
  unread = Buffer.concat([unread, typeof chunk === "number" ? Buffer.of(chunk) : chunk]);
  for (;;) {
    const size = unread[0] === START_OF_FRAME ? unread[1] + 2 : 1;
    if (!(unread.length >= size)) return;
    const frame = Uint8Array.from(unread.subarray(0, size));
    unread = unread.subarray(size);
    void takeFrame.call(this, size === 1 ? frame[0] : frame);
  }
};

// It also gives up if an acknowledgement takes a second, as it does on a busy machine.
const expectAck = MockController.prototype.expectHostACK;
MockController.prototype.expectHostACK = function (_, ...rest) {
  return expectAck.call(this, 60_000, ...rest);
};

function product(id, genericDeviceClass, capabilities) {
  const commandClasses = [CommandClasses.Version, CommandClasses["Manufacturer Specific"], ccCaps(capabilities)];
  return { id, capabilities: { basicDeviceClass: 4, genericDeviceClass, specificDeviceClass: 1, commandClasses } };
}

const SWITCHES = 0x10;
const SENSORS = 0x07;
const WATER = 5;
const LEAK = 2;
const NODES = [
  product(2, SWITCHES, { ccId: CommandClasses["Binary Switch"], version: 2, defaultValue: false }),
  product(3, SENSORS, { ccId: CommandClasses.Notification, version: 8, notificationTypesAndEvents: { [WATER]: [LEAK] } }),
];

const air = {};
const node = (id) => air.nodes.find((one) => one.id === id);
const report = (id, frame) => node(id).sendToController(createMockZWaveRequestFrame(frame, { ackRequested: false }));

const REQUESTS = {
  isOn: (id) => node(id).state.get("BinarySwitch_currentValue") ?? false,
  // Without a report, as when the frame is lost.
  flip: (id, isOn) => void node(id).state.set("BinarySwitch_currentValue", isOn),
  wet(id) {
    void report(id, new NotificationCCReport({ nodeId: air.controller.ownNodeId, notificationType: WATER, notificationEvent: LEAK }));
  },
};

// An empty database of devices saves copying and indexing thousands of files at each start.
function makeEmptyDatabase(folder) {
  fs.mkdirSync(path.join(folder, "devices"), { recursive: true });
  fs.writeFileSync(path.join(folder, "manufacturers.json"), "{}");
  fs.writeFileSync(path.join(folder, "version"), load("@zwave-js/config/package.json").version);
}

async function main() {
  makeEmptyDatabase(path.join(process.env.STORE_DIR, ".config-db"));
  const onInit = (controller, nodes) => Object.assign(air, { controller, nodes });
  await new MockServer({ interface: "127.0.0.1", port: Number(process.argv[2]), config: { nodes: NODES, onInit } }).start();
  const server = path.join(process.env.NODE_PATH, "zwave-js-ui/server");
  // It has no setting against looking for a newer device database.
  (await import(`${server}/lib/ZwaveClient.js`)).default.prototype.checkForConfigUpdates = async () => undefined;
  await import(`${server}/bin/www.js`);
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [name, ...parameters] = JSON.parse(line);
    fs.writeSync(Number(process.argv[3]), `${JSON.stringify(REQUESTS[name](...parameters) ?? null)}\n`);
  }
  process.exit(0);
}

main();
