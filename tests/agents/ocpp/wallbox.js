// A wallbox on ocpp-rpc, which checks framing and schemas. It wants watts, a remote start, and few measurands.
// It prints each request that it accepts, and each refusal, as a line of JSON.
const { RPCClient } = require("ocpp-rpc");

const SETTINGS = { ChargingScheduleAllowedChargingRateUnit: "Power", ConnectorSwitch3to1PhaseSupported: "true" };
const print = (what) => console.log(JSON.stringify(what));
const box = new RPCClient({
  endpoint: process.argv[2],
  identity: "garage",
  password: Buffer.from(process.env.PASSWORD, "hex"),
  protocols: ["ocpp1.6"],
  strictMode: true,
  reconnect: false,
});
const status = (status) => box.call("StatusNotification", { connectorId: 1, errorCode: "NoError", status });

async function charge(idTag) {
  const timestamp = new Date().toISOString();
  print({ started: await box.call("StartTransaction", { connectorId: 1, idTag, meterStart: 0, timestamp }) });
  await status("Charging");
  const sampledValue = ["L1", "L2"].map((phase) => ({ value: "2.3", unit: "kW", measurand: "Power.Active.Import", phase }));
  await box.call("MeterValues", { connectorId: 1, meterValue: [{ timestamp, sampledValue }] });
}

box.on("strictValidationFailure", ({ error }) => print({ invalid: error.message }));
box.handle("GetConfiguration", ({ params }) => ({ configurationKey: [{ key: params.key[0], readonly: true, value: SETTINGS[params.key[0]] }] }));
box.handle("ChangeConfiguration", ({ params }) => ({ status: params.value.includes("Current") ? "Rejected" : "Accepted" }));
box.handle("SetChargingProfile", ({ params }) => {
  print({ profile: params.csChargingProfiles });
  return { status: "Accepted" };
});
box.handle("RemoteStartTransaction", ({ params }) => {
  setImmediate(charge, params.idTag);
  return { status: "Accepted" };
});

box.connect().then(
  async () => {
    await box.call("BootNotification", { chargePointVendor: "test", chargePointModel: "test" });
    print({ stranger: await box.call("Authorize", { idTag: "0BAD" }) });
    await status("Preparing");
  },
  (error) => print({ refused: error.code }),
);
