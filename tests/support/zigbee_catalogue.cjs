// Writes what the real Zigbee2MQTT announces for each model in its catalogue to a file, one JSON line for each.
// $ZIGBEE2MQTT_DATA must hold a configuration.yaml that enables Home Assistant.
const fs = require("node:fs");
const { prepareDefinition } = require("zigbee-herdsman-converters");
const definitions = require("zigbee-herdsman-converters/devices/index").default;
const { HomeAssistant } = require("zigbee2mqtt/dist/extension/homeassistant");

const ADDRESS = "0x00158d0000000001";

function exposesOf(definition) {
  return typeof definition.exposes === "function" ? definition.exposes({ isDummyDevice: true }, {}) : definition.exposes;
}

async function announcements(definition) {
  const messages = {};
  const mqtt = { publish: async (topic, payload) => (messages[`homeassistant/${topic}`] = payload) };
  const extension = new HomeAssistant({}, mqtt);
  extension.discoveryOrigin = { name: "Zigbee2MQTT" };
  const exposes = exposesOf(definition);
  await extension.discover({
    ID: ADDRESS,
    ieeeAddr: ADDRESS,
    name: "Hall/Thing",
    definition,
    interviewed: true,
    options: { ID: ADDRESS },
    zh: { endpoints: [] },
    isDevice: () => true,
    isGroup: () => false,
    exposes: () => exposes,
    endpoint: () => undefined,
  });
  return messages;
}

async function main() {
  for (const definition of definitions.map((one) => prepareDefinition(one))) {
    const actions = exposesOf(definition).filter((one) => one.property === "action"); // as in bridge/devices
    const line = { model: definition.model, actions, messages: await announcements(definition) };
    fs.appendFileSync(process.argv[2], `${JSON.stringify(line)}\n`);
  }
}

main();
