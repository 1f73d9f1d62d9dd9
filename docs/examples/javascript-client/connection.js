// One connection to a secured node: the login, calls and streams.

import { randomUUID, X509Certificate } from "node:crypto";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { connect } from "node:tls";

import { certificateFor, pointOf } from "./certificate.js";
import { decode, frame, payloads, Tag } from "./codec.js";
import { concernsNodes, TrustSet } from "./trust.js";

/** @import { Message } from "./codec.js" */
/** @typedef {{host: string, port: number}} Address */

export const CREDITS = 1000;
const PING_MS = 10_000;
const TRUST_MS = 180_000;

/** A node's refusal. `code` is one of the manual's error codes. */
export class KvError extends Error {
  /** @param {Message} fail */
  constructor([, , code, message, fields = {}]) {
    super(message);
    this.code = String(code);
    /** @type {Record<string, unknown>} */
    this.fields = fields;
  }
}

/** The connection has ended, so the outcome of an unanswered write is unknown. */
export class Disconnected extends Error {}

/** The two files that `kv user join --folder` writes. */
export class Identity {
  #trustFile;

  /** @param {string} folder */
  constructor(folder) {
    this.#trustFile = join(folder, "trust");
    this.trust = new TrustSet(readFileSync(this.#trustFile));
    this.key = readFileSync(join(folder, "key.pem"), "utf8");
    this.cert = certificateFor(this.key);
  }

  /**
   * Add the statements about admins and nodes to the trust set and its file.
   * @param {import("./trust.js").Signed[]} statements
   */
  learn(statements) {
    if (!this.trust.add(statements.filter(concernsNodes))) return;
    this.trust.add(decode(readFileSync(this.#trustFile))); // another program may have learned more
    const draft = `${this.#trustFile}.${randomUUID()}`;
    writeFileSync(draft, this.trust.toFile(), { mode: 0o600, flush: true });
    renameSync(draft, this.#trustFile);
  }
}

export class Connection {
  node = { name: "", session: 0n, user: "", features: /** @type {string[]} */ ([]) };
  /** Why the connection has ended. @type {Disconnected | undefined} */
  ended;
  #identity;
  #socket;
  /** @type {Map<number, Readable>} */
  #inboxes = new Map();
  #lastId = 0;
  #heard = true;
  #timers = [setInterval(() => this.#ping(), PING_MS)];

  /** Use `open` instead. @param {Address} address @param {Identity} identity */
  constructor({ host, port }, identity) {
    const { key, cert } = identity;
    this.#identity = identity;
    // The node's certificate is self-signed: #checkNode judges its key instead.
    this.#socket = connect({ host, port, key, cert, minVersion: "TLSv1.3", rejectUnauthorized: false });
    this.#socket.setNoDelay();
  }

  /** Connect, check the node's identity, and log in. @param {Address} address @param {Identity} identity */
  static async open(address, identity) {
    const connection = new Connection(address, identity);
    try {
      await connection.#logIn();
      return connection;
    } catch (error) {
      connection.close(error);
      throw error;
    }
  }

  async #logIn() {
    const incoming = payloads(this.#socket);
    const expect = async (/** @type {number} */ tag) => {
      const { value } = await incoming.next();
      const message = value && decode(value);
      if (message?.[0] === Tag.fail) throw new KvError(message);
      if (message?.[0] !== tag) throw new Error("the node broke off the login");
      return message;
    };
    const [, , chain = []] = await expect(Tag.who);
    this.#identity.learn(chain);
    this.#checkNode();
    this.send([Tag.who, Buffer.alloc(0), []]);
    this.send([Tag.clientHello, 1, 1, "kvnode-example-client"]);
    const [, , name, session, , user, , features = []] = await expect(Tag.serverHello);
    this.node = { name, session: BigInt(session), user, features };
    this.#dispatch(incoming).catch((error) => this.close(error));
    this.#timers.push(setInterval(() => this.#refreshTrust().catch((error) => this.close(error)), TRUST_MS));
    await this.#refreshTrust();
  }

  #checkNode() {
    const { publicKey } = new X509Certificate(this.#socket.getPeerCertificate().raw);
    if (this.#identity.trust.nodeWith(pointOf(publicKey)) === null) throw new Error("not a node of this cluster");
  }

  async #refreshTrust() {
    const [, , told] = await this.call(Tag.trustGet);
    this.#identity.learn(told.statements ?? []);
    this.#checkNode();
  }

  /** Keep the connection open, or end it if the last ping got no answer. */
  #ping() {
    if (!this.#heard) return this.close(new Error("the node does not answer"));
    this.#heard = false;
    if (this.node.name) this.send([Tag.ping, ++this.#lastId]);
  }

  /** Pass each message to the request of its id. @param {AsyncIterable<Buffer>} incoming */
  async #dispatch(incoming) {
    for await (const payload of incoming) {
      this.#heard = true;
      const message = decode(payload);
      const [tag, id, rows] = message;
      if (tag === Tag.fail && id === 0) throw new KvError(message);
      const cost = tag === Tag.rows ? rows.length + Math.floor(payload.length / 1024) : 0;
      this.#inboxes.get(id)?.push({ message, cost });
    }
    throw new Error("the node closed the connection");
  }

  /** @param {Message} message */
  send(message) {
    if (!this.ended) this.#socket.write(frame(message));
  }

  /**
   * Send a request and yield its answers. Credits go back as they are consumed; leaving early cancels the request.
   * @param {number} tag @param {unknown[]} fields @returns {AsyncGenerator<Message>}
   */
  async *stream(tag, ...fields) {
    if (this.ended) throw this.ended;
    const id = ++this.#lastId;
    this.send([tag, id, ...fields]);
    const inbox = new Readable({ objectMode: true, read() {} });
    this.#inboxes.set(id, inbox);
    let finished = false;
    try {
      for await (const { message, cost } of inbox) {
        finished = [Tag.got, Tag.wrote, Tag.done, Tag.fail].includes(message[0]);
        if (message[0] === Tag.fail) throw new KvError(message);
        yield message;
        if (finished) return;
        if (cost) this.send([Tag.grant, id, cost]);
      }
      throw this.ended;
    } finally {
      this.#inboxes.delete(id);
      if (!finished) this.send([Tag.cancel, id]);
    }
  }

  /** Send a request and return its only answer. @param {number} tag @param {unknown[]} fields */
  async call(tag, ...fields) {
    for await (const message of this.stream(tag, ...fields)) return message;
    throw this.ended;
  }

  /** @param {unknown} [cause] */
  close(cause = new Error("the client closed the connection")) {
    if (this.ended) return;
    const error = cause instanceof Error ? cause : new Error(String(cause));
    this.ended = new Disconnected(error.message, { cause });
    this.#timers.forEach(clearInterval);
    for (const inbox of this.#inboxes.values()) inbox.push(null);
    this.#socket.on("error", () => {}).destroy(error);
  }
}
