// Runs the real Zigbee2MQTT with a simulated radio in place of its adapter. zigbee2mqtt.py starts and controls it.
//
// Devices join and are interviewed like real ones. The test sends one JSON request per line on standard input, and
// gets one JSON reply per line on the file descriptor in the first argument.
const fs = require("node:fs");
const path = require("node:path");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Zcl, Zdo } = require("zigbee-herdsman");
const { Adapter } = require("zigbee-herdsman/dist/adapter/adapter");
const { Controller } = require("zigbee2mqtt/dist/controller");

const COORDINATOR = { ieee: "0x00124b0000000001", isRouter: true, endpoints: { 1: {} } };
const HOME_AUTOMATION = 0x0104;
const AIR_MS = 20;
const NO_ACK_MS = 1000;
const TRAVEL_STEP = 20;
const SAVED = path.join(process.env.ZIGBEE2MQTT_DATA, "devices-on-air.json");

// By IEEE address. The devices outlive a restart of the gateway.
const devices = fs.existsSync(SAVED) ? JSON.parse(fs.readFileSync(SAVED)) : {};
const save = () => fs.writeFileSync(SAVED, JSON.stringify(devices));

// The attributes that a command changes, given its payload and the cluster's attributes.
const EFFECTS = {
  on: () => ({ genOnOff: { onOff: 1 } }),
  off: () => ({ genOnOff: { onOff: 0 } }),
  toggle: (_, now) => ({ genOnOff: { onOff: 1 - now.onOff } }),
  moveToLevel: ({ level }) => ({ genLevelCtrl: { currentLevel: level } }),
  moveToLevelWithOnOff: ({ level }) => ({ genLevelCtrl: { currentLevel: Math.max(level, 1) }, genOnOff: { onOff: level ? 1 : 0 } }),
  moveToColorTemp: ({ colortemp }) => ({ lightingColorCtrl: { colorTemperature: colortemp } }),
  upOpen: () => ({ closuresWindowCovering: { currentPositionLiftPercentage: 0 } }),
  downClose: () => ({ closuresWindowCovering: { currentPositionLiftPercentage: 100 } }),
  goToLiftPercentage: ({ percentageliftvalue }) => ({ closuresWindowCovering: { currentPositionLiftPercentage: percentageliftvalue } }),
  lockDoor: () => ({ closuresDoorLock: { lockState: 1 } }),
  unlockDoor: () => ({ closuresDoorLock: { lockState: 2 } }),
};

// The timer of each blind that is on its way.
const travels = new Map();

const clusterOf = (name, makersOwn = {}) => Zcl.Utils.getCluster(Number(name) || name, undefined, makersOwn);
const clusterId = (name) => Number(name) || clusterOf(name).ID;
const attributeOf = (cluster, key, maker) => Zcl.Utils.getClusterAttribute(cluster, key, maker);

// Return true if the next frame of this sort is lost.
function loses(device, sort) {
  if (device.isUnplugged) return true;
  if (!device.losses[sort]) return false;
  device.losses[sort] -= 1;
  return true;
}

async function noAck() {
  await sleep(NO_ACK_MS);
  throw new Error("Data request failed with error: 'MAC_NO_ACK' (0xe9)");
}

class Radio extends Adapter {
  #sequence = 0;
  #lastSent = {};

  async start() { return "resumed"; }
  async stop() {}
  async supportsBackup() { return false; }
  async permitJoin() {}
  async getCoordinatorIEEE() { return COORDINATOR.ieee; }
  async getCoordinatorVersion() { return { type: "simulated", meta: { revision: 1 } }; }
  async getNetworkParameters() { return { panID: 0x1a62, extendedPanID: "0xdddddddddddddddd", channel: 11, nwkUpdateID: 0 }; }
  async sendZclFrameToAll() {}

  async sendZdo(ieee, _address, request, payload) {
    const device = devices[ieee] ?? COORDINATOR;
    if (device.isUnplugged) await noAck();
    return [Zdo.Status.SUCCESS, this.#describe(device, request, payload)];
  }

  #describe(device, request, payload) {
    switch (request) {
      case Zdo.ClusterId.NODE_DESCRIPTOR_REQUEST:
        return { logicalType: device.isRouter ? 1 : 2, manufacturerCode: 1, serverMask: { stackComplianceRevision: 22 } };
      case Zdo.ClusterId.ACTIVE_ENDPOINTS_REQUEST:
        return { endpointList: Object.keys(device.endpoints).map(Number) };
      case Zdo.ClusterId.SIMPLE_DESCRIPTOR_REQUEST: {
        const inClusterList = Object.keys(device.endpoints[payload.at(-1)]).map(clusterId);
        return { profileId: HOME_AUTOMATION, deviceId: 0, inClusterList, outClusterList: (device.sends ?? []).map(clusterId) };
      }
      default:
        return undefined;
    }
  }

  // As with real adapters, a device gets its frames one at a time, and in order.
  sendZclFrameToEndpoint(ieee, _address, endpoint, frame) {
    const send = () => this.#send(ieee, endpoint, frame);
    this.#lastSent[ieee] = (this.#lastSent[ieee] ?? Promise.resolve()).then(send, send);
    return this.#lastSent[ieee];
  }

  async #send(ieee, endpoint, frame) {
    const device = devices[ieee];
    const acts = frame.header.isSpecific || frame.command.name === "write";
    await sleep(AIR_MS);
    // A sleeping device gets a frame when it next polls its parent.
    if (device.pollMs) await sleep(device.pollMs - (Date.now() % device.pollMs));
    if (device.isUnplugged || (acts && loses(device, "commands"))) await noAck();
    const [command, payload] = this.#obey(device, endpoint, frame);
    if (acts) device.received.push({ cluster: frame.cluster.name, command: frame.command.name, payload: frame.payload });
    save();
    if (acts && loses(device, "acks")) await noAck();
    const sequence = frame.header.transactionSequenceNumber;
    const type = command in frame.cluster.commandsResponse ? Zcl.FrameType.SPECIFIC : Zcl.FrameType.GLOBAL;
    return this.#arrive(device, endpoint, type, Zcl.Direction.SERVER_TO_CLIENT, frame.cluster, command, payload, sequence);
  }

  // A broadcast: no member acknowledges it.
  async sendZclFrameToGroup(group, frame) {
    await sleep(AIR_MS);
    for (const device of Object.values(devices)) {
      if (device.groups?.includes(group) && !loses(device, "commands")) this.#obey(device, firstEndpoint(device), frame);
    }
    save();
  }

  // Carry out a frame, and return the command and the payload of the response.
  #obey(device, endpoint, { header, cluster, command, payload }) {
    const now = device.endpoints[endpoint]?.[cluster.name] ?? device.endpoints[endpoint]?.[cluster.ID] ?? {};
    const nameOf = ({ attrId }) => attributeOf(cluster, attrId)?.name;
    const success = [{ status: Zcl.Status.SUCCESS }];
    switch (command.name) {
      case "read":
        return ["readRsp", payload.map(({ attrId }) => {
          const attribute = attributeOf(cluster, attrId, header.manufacturerCode);
          if (!(attribute?.name in now)) return { attrId, status: Zcl.Status.UNSUPPORTED_ATTRIBUTE };
          return { attrId, status: Zcl.Status.SUCCESS, dataType: attribute.type, attrData: now[attribute.name] };
        })];
      case "write":
        for (const record of payload) now[nameOf(record)] = record.attrData;
        return ["writeRsp", success];
      case "configReport":
        device.reported.push(...payload.map(nameOf));
        return ["configReportRsp", success];
    }
    if (cluster.name === "genGroups" && command.name === "add") {
      device.groups = [...(device.groups ?? []), payload.groupid];
      return ["addRsp", { status: Zcl.Status.SUCCESS, groupid: payload.groupid }];
    }
    const travelsSlowly = cluster.name === "closuresWindowCovering" && device.travelMs;
    if (travelsSlowly) clearInterval(travels.get(device));
    for (const [name, changes] of Object.entries(EFFECTS[command.name]?.(payload, now) ?? {})) {
      if (travelsSlowly) this.#travel(device, endpoint, changes.currentPositionLiftPercentage);
      else this.#change(device, endpoint, name, changes);
    }
    return ["defaultRsp", { cmdId: command.ID, statusCode: Zcl.Status.SUCCESS }];
  }

  #change(device, endpoint, name, changes) {
    Object.assign(device.endpoints[endpoint][name], changes);
    const reported = Object.entries(changes).filter(([attribute]) => device.reported.includes(attribute));
    if (reported.length) setTimeout(() => this.report(device, endpoint, name, Object.fromEntries(reported)), 2 * AIR_MS);
  }

  // Move a blind in steps, and report each.
  #travel(device, endpoint, target) {
    const step = () => {
      const position = device.endpoints[endpoint].closuresWindowCovering.currentPositionLiftPercentage;
      const next = position + Math.max(-TRAVEL_STEP, Math.min(TRAVEL_STEP, target - position));
      this.#change(device, endpoint, "closuresWindowCovering", { currentPositionLiftPercentage: next });
      save();
      if (next === target) clearInterval(travels.get(device));
    };
    travels.set(device, setInterval(step, (device.travelMs * TRAVEL_STEP) / 100));
  }

  report(device, endpoint, name, attributes) {
    const cluster = clusterOf(name, controller.zigbee.deviceByNetworkAddress(device.address)?.zh.customClusters);
    const records = Object.entries(attributes).map(([key, attrData]) => {
      const { ID, type } = attributeOf(cluster, key);
      return { attrId: ID, dataType: type, attrData };
    });
    if (!loses(device, "reports")) this.#arrive(device, endpoint, Zcl.FrameType.GLOBAL, Zcl.Direction.SERVER_TO_CLIENT, cluster, "report", records);
  }

  command(device, endpoint, name, command, payload) {
    const cluster = clusterOf(name);
    const direction = command in cluster.commands ? Zcl.Direction.CLIENT_TO_SERVER : Zcl.Direction.SERVER_TO_CLIENT;
    if (!loses(device, "reports")) this.#arrive(device, endpoint, Zcl.FrameType.SPECIFIC, direction, cluster, command, payload);
  }

  // Like a real adapter, this also announces the responses that it returns.
  #arrive(device, endpoint, type, direction, cluster, command, payload, sequence = ++this.#sequence % 256) {
    const frame = Zcl.Frame.create(type, direction, true, undefined, sequence, command, cluster, payload, {});
    const received = {
      clusterID: cluster.ID,
      address: device.address,
      header: frame.header,
      data: frame.toBuffer(),
      endpoint,
      linkquality: 120,
      groupID: 0,
      wasBroadcast: false,
      destinationEndpoint: 1,
    };
    this.emit("zclPayload", received);
    return received;
  }
}

const radio = new Radio();
Adapter.create = async () => radio;
const controller = new Controller(async () => {}, async (code) => process.exit(code));
const firstEndpoint = (device) => Number(Object.keys(device.endpoints)[0]);

const REQUESTS = {
  join(ieee, description) {
    const address = 0x1000 + Object.keys(devices).length;
    devices[ieee] ??= { ...description, address, received: [], reported: [], losses: {} };
    radio.emit("deviceJoined", { ieeeAddr: ieee, networkAddress: devices[ieee].address });
  },
  leave(ieee) {
    radio.emit("deviceLeave", { ieeeAddr: ieee, networkAddress: devices[ieee].address });
  },
  report(ieee, cluster, attributes) {
    const device = devices[ieee];
    Object.assign(device.endpoints[firstEndpoint(device)][cluster], attributes);
    radio.report(device, firstEndpoint(device), cluster, attributes);
  },
  command(ieee, cluster, command, payload) {
    const device = devices[ieee];
    if (command === "statusChangeNotification") device.endpoints[firstEndpoint(device)][cluster].zoneStatus = payload.zonestatus;
    radio.command(device, firstEndpoint(device), cluster, command, payload);
  },
  change: (ieee, fields) => void Object.assign(devices[ieee], fields),
  inspect: (ieee) => devices[ieee],
  attributes: () => Object.fromEntries(Object.entries(devices).map(([ieee, device]) => [ieee, device.endpoints[firstEndpoint(device)]])),
  known(ieee) {
    const device = controller.zigbee.resolveEntity(ieee);
    if (!device) return null;
    const isConfigured = !device.definition?.configure || "configured" in device.zh.meta;
    return { name: device.name, isReady: device.interviewed && isConfigured, isSupported: device.isSupported };
  },
  members: (group) => controller.zigbee.resolveEntity(group)?.zh.members.length ?? null,
  // The path of a click in Zigbee2MQTT's own page.
  ask(topic, message) {
    controller.eventBus.emitMQTTMessage({ topic: `zigbee2mqtt/${topic}`, message: JSON.stringify(message) });
  },
};

function reply(message) {
  fs.writeSync(Number(process.argv[2]), `${JSON.stringify(message)}\n`);
}

async function main() {
  await controller.start();
  process.on("SIGTERM", () => controller.stop());
  reply({ result: "started" });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [name, ...parameters] = JSON.parse(line);
    try {
      const result = REQUESTS[name](...parameters) ?? null;
      save();
      reply({ result });
    } catch (error) {
      reply({ error: error.stack });
    }
  }
  process.exit(0);
}

main();
