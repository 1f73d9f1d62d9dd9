// A client for a secured kvnode cluster, written from docs/reference/wire.md.

import { setTimeout as sleep } from "node:timers/promises";

import { encode, entryOf, keyOf, narrow, Tag } from "./codec.js";
import { Connection, CREDITS, Disconnected, Identity, KvError } from "./connection.js";
import { Mirror, Pass } from "./mirror.js";

export { PathValue } from "./codec.js";
export { Disconnected, KvError };

/** @import { Dot, Entry, Path } from "./codec.js" */
/** @import { Address } from "./connection.js" */
/**
 * @typedef {object} WriteOptions
 * @property {Dot[]} [expect] compare-and-set: the `dots` that were read, or [] for "no value"
 * @property {number} [ttlMs] write a lease; write it again to renew it
 * @property {string} [ack] "memory", "disk" (the default), "peer:N" or "all"
 */
/**
 * @typedef {{type: "change", entry: Entry}} Change A delete has an entry with empty `dots`.
 * @typedef {Change | {type: "synced", node: string} | {type: "interrupted", error: unknown}} WatchItem
 */

const WRITE_MS = 10_000;
const CATCH_UP_MS = 5_000;
const RETRY_MS = 500;

export class Client {
  #addresses;
  #identity;
  /** @type {Promise<Connection> | undefined} */
  #current;
  /** @type {Set<Connection>} */
  #open = new Set();
  #closed = false;

  /** @param {Address[]} addresses nodes, in the order to try @param {string} folder has `key.pem` and `trust` */
  constructor(addresses, folder) {
    if (addresses.length === 0) throw new RangeError("name at least one node");
    this.#addresses = addresses;
    this.#identity = new Identity(folder);
  }

  /** Return an entry, or undefined if it has no value. @param {Path} path */
  async get(path) {
    return read(await this.#connection(), path);
  }

  /**
   * Write a value, and return the entry's new dots.
   * @param {Path} path
   * @param {unknown} value
   * @param {WriteOptions} [options]
   */
  async set(path, value, options = {}) {
    return write(await this.#connection(), path, encode(value), options);
  }

  /** @param {Path} path @param {Omit<WriteOptions, "ttlMs">} [options] */
  async delete(path, options = {}) {
    await write(await this.#connection(), path, null, options);
  }

  /**
   * Add to a counter. After `Disconnected`, the amount may have counted.
   * @param {Path} path
   * @param {number | bigint} amount
   */
  async add(path, amount) {
    if (!isNumber(amount)) throw new TypeError("the amount is not a finite number");
    const connection = await this.#connection();
    const { name, session } = connection.node;
    const share = [...path, `${name}~${session.toString(16).padStart(16, "0")}`];
    for (;;) {
      const entry = await read(connection, share);
      const value = sum([entry ? shareOf(entry) : 0, amount]);
      try {
        await write(connection, share, encode(value), { expect: entry?.dots ?? [] });
        return;
      } catch (error) {
        if (!(error instanceof KvError && error.code === "cas_failed")) throw error;
      }
    }
  }

  /** Return the total of a counter. @param {Path} path */
  async count(path) {
    const connection = await this.#connection();
    /** @type {Entry[]} */
    const entries = [];
    const shares = [null, false, false, false, true]; // the last field: all of the counter, or a refusal
    for await (const [tag, , rows] of connection.stream(Tag.tree, path, null, 1, CREDITS, ...shares)) {
      if (tag === Tag.rows) entries.push(...rows.map(entryOf));
    }
    const isShare = (/** @type {Entry} */ entry) => entry.path.length > path.length || entry.values.every(isNumber);
    return sum((entries.length > 1 ? entries.filter(isShare) : entries).map(shareOf));
  }

  /**
   * Yield the entries of a subtree, then its changes. If the node goes away, go on at the next that has all
   * that was seen. The watch has a connection of its own, and ends when the loop is left or the client is closed.
   * @param {Path} path @returns {AsyncGenerator<WatchItem>}
   */
  async *watch(path) {
    const mirror = new Mirror();
    for (let attempt = 0; !this.#closed; attempt += 1) {
      let connection;
      try {
        connection = await this.#dial(this.#addresses[attempt % this.#addresses.length]);
        yield* follow(connection, path, mirror);
      } catch (error) {
        if (this.#closed) return;
        if (connection && !isWorthAnotherNode(error)) throw error;
        yield { type: "interrupted", error };
      } finally {
        connection?.close();
      }
      await sleep(RETRY_MS);
    }
  }

  close() {
    this.#closed = true;
    for (const connection of this.#open) connection.close();
  }

  /** Return the connection for calls, or a new one if it has ended. Concurrent callers share it. */
  #connection() {
    const renew = () => this.#dialAny();
    this.#current = this.#current?.then((connection) => (connection.ended ? renew() : connection), renew) ?? renew();
    return this.#current;
  }

  async #dialAny() {
    const errors = [];
    for (const address of this.#addresses) {
      try {
        return await this.#dial(address);
      } catch (error) {
        errors.push(error);
      }
    }
    throw new AggregateError(errors, `cannot log in to any node: ${errors.join("; ")}`);
  }

  /** @param {Address} address */
  async #dial(address) {
    const connection = await Connection.open(address, this.#identity);
    if (this.#closed) connection.close();
    this.#open = new Set([...this.#open, connection].filter(({ ended }) => !ended));
    return connection;
  }
}

/** @param {Connection} connection @param {Path} path */
async function read(connection, path) {
  const [, , row] = await connection.call(Tag.get, keyOf(path));
  return row?.[1] ? entryOf(row) : undefined;
}

/**
 * @param {Connection} connection
 * @param {Path} path
 * @param {Buffer | null} bytes
 * @param {WriteOptions} options
 * @returns {Promise<Dot[]>}
 */
async function write(connection, path, bytes, { expect, ttlMs, ack = "disk" }) {
  if (ttlMs !== undefined && !connection.node.features.includes("leases")) throw new Error("this node has no leases");
  const op = [path, bytes, expect ?? null, null, ttlMs ?? null];
  const [, , [[incarnation, tick]]] = await connection.call(Tag.batch, [op], ack, WRITE_MS);
  return [[incarnation, tick]];
}

/**
 * Run a watch at one node.
 * @param {Connection} connection
 * @param {Path} path
 * @param {Mirror} mirror
 * @returns {AsyncGenerator<WatchItem>}
 */
async function* follow(connection, path, mirror) {
  const request = [path, null, null, false, CREDITS, mirror.context.ranges, mirror.mirrored, CATCH_UP_MS];
  for await (const [tag, id, ...fields] of connection.stream(Tag.watch, ...request)) {
    if (tag === Tag.begin) {
      if (fields[0] === Pass.reset) throw new Disconnected(`${connection.node.name} lacks changes that were seen`);
      mirror.begin(fields[0]);
    } else if (tag === Tag.rows) {
      for (const row of fields[0]) yield* changes(mirror.row(row));
    } else if (tag === Tag.marker) {
      const endsPass = mirror.inPass;
      yield* changes(mirror.marker(fields[0], fields[1], fields[2]));
      if (endsPass && mirror.mirrored) yield { type: "synced", node: connection.node.name };
      else if (endsPass) connection.send([Tag.resync, id]);
    }
  }
}

/** @param {Entry[]} entries @returns {Change[]} */
const changes = (entries) => entries.map((entry) => ({ type: "change", entry }));

/** @param {unknown} error */
const isWorthAnotherNode = (error) =>
  error instanceof Disconnected ||
  (error instanceof KvError && ["stopping", "overloaded", "limit"].includes(error.code));

/** @param {unknown} value */
const isNumber = (value) => typeof value === "bigint" || Number.isFinite(value);

/**
 * Return the number in a share: of concurrent ones, the farthest from zero.
 * @param {Entry} entry
 * @returns {number | bigint}
 */
function shareOf({ path, values }) {
  if (!values.every(isNumber)) throw new TypeError(`${path.join(".")} does not hold a number`);
  const highest = values.reduce((one, other) => (other > one ? other : one));
  const lowest = values.reduce((one, other) => (other < one ? other : one));
  return highest >= -lowest ? highest : lowest;
}

/** Sum in decimal, so that 0.1 + 0.2 is 0.3. @param {(number | bigint)[]} numbers */
function sum(numbers) {
  const terms = numbers.map((number) => {
    const [mantissa, exponent = "0"] = String(number).split("e");
    const [whole, fraction = ""] = mantissa.split(".");
    return { digits: BigInt(whole + fraction), power: Number(exponent) - fraction.length };
  });
  const scale = Math.min(0, ...terms.map(({ power }) => power));
  const total = terms.reduce((soFar, { digits, power }) => soFar + digits * 10n ** BigInt(power - scale), 0n);
  return scale === 0 ? narrow(total) : Number(`${total}e${scale}`);
}
