// Runs the example client for a test: a line [name, ...arguments] of JSON in, a line of JSON out.

import { createInterface } from "node:readline";

import { Client } from "../client.js";

const [folder, ...ports] = process.argv.slice(2);
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const kv = new Client(addresses, folder);
let watch;

const scripts = {
  copy: async (from, to) => kv.set(to, (await kv.get(from)).value),
  addAtOnce: (path, amounts) => Promise.all(amounts.map((amount) => kv.add(path, amount))),
  watch: (path) => void (watch = kv.watch(path)),
  async next() {
    const { value: item } = await watch.next();
    return { ...item, error: item.error?.message };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line);
  try {
    const result = await (scripts[name] ?? kv[name].bind(kv))(...args);
    console.log(JSON.stringify({ result }));
  } catch (error) {
    console.log(JSON.stringify({ error: `${error.code ?? error.name}: ${error.message}` }));
  }
}
kv.close();
