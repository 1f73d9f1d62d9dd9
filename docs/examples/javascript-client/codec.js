// Values, keys and frames as bytes.

import { addExtension, Packr } from "msgpackr";

/** @typedef {(string | number | bigint)[]} Path */
/** @typedef {[incarnation: string, tick: number | bigint]} Dot */
/** @typedef {[tag: number, ...fields: any[]]} Message */

export const Tag = Object.freeze({
  who: 60,
  clientHello: 64,
  serverHello: 65,
  get: 66,
  batch: 67,
  tree: 68,
  watch: 69,
  grant: 77,
  cancel: 78,
  resync: 79,
  ping: 80,
  got: 96,
  wrote: 97,
  done: 98,
  fail: 99,
  rows: 100,
  begin: 102,
  marker: 103,
  trustGet: 109,
});
const MAX_PAYLOAD = 8 * 1024 * 1024;

/** A path as a value, in its text form. */
export class PathValue {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }
}

/** An integer that needs more than 64 bits. */
class WideInteger {
  /** @param {bigint} value */
  constructor(value) {
    this.value = value;
  }
}

addExtension({
  type: 2,
  Class: WideInteger,
  pack({ value }) {
    let size = 1;
    while (BigInt.asIntN(8 * size, value) !== value) size += 1;
    const digits = BigInt.asUintN(8 * size, value).toString(16);
    return Buffer.from(digits.padStart(2 * size, "0"), "hex");
  },
  unpack: (data) => BigInt.asIntN(8 * data.length, BigInt(`0x${hex(data)}`)),
});
addExtension({
  type: 3,
  Class: PathValue,
  pack: ({ text }) => Buffer.from(text),
  unpack: (data) => new PathValue(Buffer.from(data).toString()),
});
const packr = new Packr({ useRecords: false, mapsAsObjects: false, copyBuffers: true, encodeUndefinedAsNil: true });

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Buffer.from(bytes).toString("hex");

/** @param {unknown} value @returns {Buffer} */
export const encode = (value) => packr.pack(toWire(value));

/** @param {Uint8Array} bytes @returns {any} */
export const decode = (bytes) => fromWire(packr.unpack(bytes));

/** Return an integer as a number, if that keeps all its digits. @param {bigint} value */
export const narrow = (value) => (Number.isSafeInteger(Number(value)) ? Number(value) : value);

/**
 * Prepare a value for the library, which would send numbers beyond 32 bits as floats.
 * @param {any} value
 * @returns {unknown}
 */
function toWire(value) {
  if (Number.isSafeInteger(value) && Math.abs(value) >= 2 ** 31) return BigInt(value);
  if (typeof value === "bigint" && (value < -(2n ** 63n) || value >= 2n ** 64n)) return new WideInteger(value);
  if (Array.isArray(value)) return value.map(toWire);
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [toWire(key), toWire(item)]));
  if (value && Object.getPrototypeOf(value) === Object.prototype) return toWire(new Map(Object.entries(value)));
  return value;
}

/**
 * Turn maps whose keys are all text into objects, and small bigints into numbers.
 * @param {unknown} value
 * @returns {unknown}
 */
function fromWire(value) {
  if (typeof value === "bigint") return narrow(value);
  if (Array.isArray(value)) return value.map(fromWire);
  if (!(value instanceof Map)) return value;
  const pairs = [...value].map(([key, item]) => /** @type {const} */ ([fromWire(key), fromWire(item)]));
  return pairs.every(([key]) => typeof key === "string") ? Object.fromEntries(pairs) : new Map(pairs);
}

/** Return the key of a path. @param {Path} path */
export function keyOf(path) {
  const elements = path.map((element) => {
    if (typeof element === "string") {
      if (element.includes("\0")) throw new RangeError("a path cannot contain a zero byte");
      return Buffer.from(`\x02${element}\0`);
    }
    const bytes = Buffer.alloc(9, 1);
    bytes.writeBigUInt64BE(BigInt(element) + 2n ** 63n, 1);
    return bytes;
  });
  return Buffer.concat(elements);
}

/** Return a message with its length in front. @param {Message} message */
export function frame(message) {
  const payload = encode(message);
  if (payload.length > MAX_PAYLOAD) throw new RangeError("a message can have at most 8 MiB");
  const length = Buffer.alloc(4);
  length.writeUInt32BE(payload.length);
  return Buffer.concat([length, payload]);
}

/** Yield the payload of each frame. @param {AsyncIterable<Buffer> | Iterable<Buffer>} source */
export async function* payloads(source) {
  /** @type {Buffer[]} */
  let chunks = [];
  let missing = 4;
  for await (const chunk of source) {
    chunks.push(chunk);
    missing -= chunk.length;
    while (missing <= 0) {
      const data = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks);
      const end = 4 + data.readUInt32BE();
      if (end > 4 + MAX_PAYLOAD) throw new RangeError("the node sent a frame of more than 8 MiB");
      if (data.length < end) {
        chunks = [data];
        missing = end - data.length;
      } else {
        yield data.subarray(4, end);
        chunks = [data.subarray(end)];
        missing = 4 - chunks[0].length;
      }
    }
  }
}

/**
 * @typedef {object} Entry
 * @property {Path} path
 * @property {any} value undefined if the entry has none
 * @property {any[]} values the concurrent values, the winner first; only the winner if they are too large
 * @property {Dot[]} dots the live dots, for compare-and-set
 * @property {boolean} conflict
 * @property {boolean} expired the lease has run out, and the node that holds it is away
 */

/** Return the entry that a row describes. @param {any[]} row @returns {Entry} */
export function entryOf([siblings, live, flags = 0, merged, path]) {
  /** @type {[string, number | bigint, any[]][]} */
  const holding = siblings.slice(0, live);
  const isCut = flags & 2;
  const values = (isCut ? holding.slice(0, 1) : holding).map(([, , body]) => body[3]);
  return {
    path: siblings.length ? siblings[0][2][0] : path,
    value: live && merged ? decode(merged) : values[0],
    values,
    dots: holding.map(([incarnation, tick]) => [incarnation, tick]),
    conflict: Boolean(flags & 1),
    expired: Boolean(flags & 16),
  };
}
