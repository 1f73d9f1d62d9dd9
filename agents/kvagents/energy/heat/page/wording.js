// The parts of a plant and their doings, in the household's words.

export const SOURCES = ["heat_pump", "boiler", "sg_ready"];
const TYPES = {
  heat_pump: { title: "Heat pump", icon: "air", colour: "accent" },
  sg_ready: { title: "Heat pump", icon: "air", colour: "accent" },
  boiler: { title: "Boiler", icon: "heat", colour: "orange" },
  buffer: { title: "Buffer", icon: "battery", colour: "violet" },
  water: { title: "Hot water", icon: "drop", colour: "blue" },
  circuit: { icon: "rooms", colour: "orange" },
};
const STATES = {
  wait_time: "resting",
  wait_flow: "waiting for flow",
  wait_power: "starting",
  wait_temp: "warming up",
  run: "running",
  ice: "defrosting",
  down: "cooling down",
};
/** By a source's job, or by the state of a heat pump with SG Ready. */
const PURPOSES = {
  water: "Heating the hot water",
  hygiene: "Heating the hot water for hygiene",
  rooms: "Heating the rooms",
  fill: "Storing heat for later",
  frost: "Protecting against frost",
  test: "Making a test run",
  blind: "Heating without the buffer's temperatures",
  trial: "Left to the old controller",
  manual: "Switched by hand",
  unknown: "Waiting for its thermometer",
  hot: "Waiting for the water to cool",
  standby: "Standing by",
  idle: "No heat is needed",
  blocked: "Heat is planned for later",
  normal: "Under its own control",
  raised: "Storing heat for later",
};

export const lookOf = (part) => TYPES[part.type] ?? TYPES.circuit;
export const degrees = ({ values }, value) => (typeof value === "number" ? values.degrees(value) : "–");

/** The only part of its type is called after that type. */
export function nameOf({ t, values, paths }, part, parts) {
  if (part.name === "rooms") return t("Rooms"); // the usual name of a single circuit
  const { title } = lookOf(part);
  const isOnly = title && parts.filter((other) => lookOf(other).title === title).length === 1;
  return isOnly ? t(title) : values.title([paths.escape(part.name)]);
}

export function stateOf({ t }, part) {
  if (!SOURCES.includes(part.type)) return part.state === "on" ? t("wants heat") : t("needs no heat");
  return part.state === "run" ? t("set to {load} %", part.set) : t(STATES[part.state] ?? part.state);
}

export function purposeOf({ t }, source) {
  if (source.state === "wait_time") return t("Waiting for the next start");
  if (source.state === "down") return t("Finishing its run");
  return t(PURPOSES[source.job ?? source.state] ?? source.reason);
}

/** The purpose of the source that matters most now. */
export function summaryOf(kv, parts) {
  const sources = parts.filter((part) => SOURCES.includes(part.type));
  const leading = sources.find((part) => part.set.on) ?? sources.find((part) => part.job !== "standby");
  return leading ? purposeOf(kv, leading) : kv.t("Standing by");
}

/** The temperature that stands for a part. */
export const temperatureOf = ({ temp, readings }) =>
  "room" in readings ? readings.room : (temp ?? readings.out ?? readings.supply);

/** The figures of a part, each with its label. */
export function figuresOf(kv, part) {
  const { t } = kv;
  const known = { ...part, ...part.readings };
  const labels = {
    temp: t("Temperature"),
    room: t("Room"),
    target: t("Set point"),
    supply: t("Supply"),
    out: t("Outlet"),
    in: t("Inlet"),
  };
  const figures = Object.entries(labels)
    .filter(([name]) => name in known)
    .map(([name, label]) => [label, degrees(kv, known[name])]);
  return "starts" in part ? [...figures, [t("Starts today"), part.starts]] : figures;
}
