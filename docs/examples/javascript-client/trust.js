// Which keys belong to the nodes of the cluster.

import { createHash, verify } from "node:crypto";

import { keyAt } from "./certificate.js";
import { decode, encode, hex } from "./codec.js";

/** @typedef {[signer: Buffer, body: Buffer, signature: Buffer]} Signed */
/** @typedef {ReturnType<typeof parse>} Statement */

/** @param {Buffer[]} parts */
const sha256 = (...parts) => createHash("sha256").update(Buffer.concat(parts)).digest("hex");

/** @param {Buffer} point */
const idOf = (point) => sha256(point).slice(0, 32);

/** @param {Signed} signed */
function parse(signed) {
  const [signer, body] = signed;
  const [cluster, kind, name, seq, value, after] = decode(body);
  const removalsKnown = after instanceof Map ? [...after] : [];
  return {
    signed,
    id: sha256(signer, body),
    signer: hex(signer),
    cluster: hex(cluster),
    kind: String(kind),
    name: String(name),
    seq: BigInt(seq),
    isRemoval: value === null,
    key: Buffer.isBuffer(value?.key) ? /** @type {Buffer} */ (value.key) : Buffer.alloc(0),
    after: new Map(removalsKnown.map(([id, last]) => [hex(id), BigInt(last)])),
  };
}

/** Return true if a statement can bear on a node's identity. @param {Signed} signed */
export const concernsNodes = (signed) => ["admin", "node"].includes(parse(signed).kind);

/** @param {Statement} value @param {Statement} removal */
const comesAfter = (value, removal) => (value.after.get(removal.signer) ?? -1n) >= removal.seq;

/** @param {Statement} one @param {Statement} other */
const replaces = (one, other) =>
  one.name === other.name && (one.seq === other.seq ? one.id > other.id : one.seq > other.seq);

/** The statements of one cluster whose signatures are right. */
export class TrustSet {
  /** @type {Map<string, Statement>} */
  #statements = new Map();
  /** The keys of the owner and of all admins, removed or not, by their ID. @type {Map<string, Buffer>} */
  #signers = new Map();
  #cluster;

  /** @param {Uint8Array} file the content of the file `trust` */
  constructor(file) {
    /** @type {Signed[]} */
    const statements = decode(file);
    const owner = statements.map(parse).find(({ kind }) => kind === "owner");
    if (!owner || idOf(owner.key) !== owner.cluster) throw new Error("the trust file has no valid owner");
    this.#cluster = owner.cluster;
    this.#signers.set(owner.cluster, owner.key);
    this.add(statements);
  }

  /** Add those statements that verify, and return true if any was new. @param {Signed[]} statements */
  add(statements) {
    const before = this.#statements.size;
    const parsed = statements.map(parse).filter(({ cluster }) => cluster === this.#cluster);
    for (const statement of parsed.filter(({ signer }) => signer === this.#cluster)) {
      const { kind, key, name } = statement;
      if (this.#keep(statement) && kind === "admin" && idOf(key) === name) this.#signers.set(name, key);
    }
    for (const statement of parsed) this.#keep(statement);
    return this.#statements.size > before;
  }

  /** Keep a statement if its signature is right, and return true if so. @param {Statement} statement */
  #keep(statement) {
    if (this.#statements.has(statement.id)) return true;
    const [, body, signature] = statement.signed;
    const key = this.#signers.get(statement.signer);
    const text = Buffer.concat([Buffer.from("kvnode trust 1\0"), body]);
    if (!key || !verify("sha256", text, keyAt(key), signature)) return false;
    this.#statements.set(statement.id, statement);
    return true;
  }

  /** Return the name of the node that has this key, or null. @param {Buffer} point */
  nodeWith(point) {
    const all = [...this.#statements.values()];
    const admins = all.filter(({ kind, signer }) => kind === "admin" && signer === this.#cluster);
    const removedAdmins = new Set(admins.filter(({ isRemoval }) => isRemoval).map(({ name }) => name));
    const nodes = all.filter(({ kind, signer }) => kind === "node" && admins.some(({ name }) => name === signer));
    const removals = nodes.filter(({ isRemoval }) => isRemoval);
    const values = nodes
      .filter(({ isRemoval, signer }) => !isRemoval && !removedAdmins.has(signer))
      .filter((value) => removals.every((removal) => removal.name !== value.name || comesAfter(value, removal)));
    const found = values.find((value) => value.key.equals(point) && !values.some((other) => replaces(other, value)));
    return found?.name ?? null;
  }

  /** Return the content of the file `trust`. */
  toFile() {
    return encode([...this.#statements.values()].map(({ signed }) => signed));
  }
}
