// Holds the example client against the test vectors, whose file is the argument.

import assert from "node:assert/strict";
import { createPublicKey, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";

import { certificateFor, pointOf } from "../certificate.js";
import { decode, encode, frame, hex, keyOf, PathValue, payloads } from "../codec.js";
import { fingerprintOf, Mirror, Pass } from "../mirror.js";
import { TrustSet } from "../trust.js";

const bytes = (text) => Buffer.from(text, "hex");
const TAGS = {
  $hex: bytes,
  $int: BigInt,
  $float: (text) => ({ inf: Infinity, nan: NaN })[text],
  $map: (pairs) => new Map(pairs),
  $time: (text) => new Date(text),
  $path: (text) => new PathValue(text),
};
const vectors = JSON.parse(readFileSync(process.argv[2], "utf8"), (_, value) => {
  const [tag] = Object.keys(value ?? {});
  return tag in TAGS ? TAGS[tag](value[tag]) : value;
});
const { login } = vectors;

for (const { elements, key } of vectors.paths) assert.equal(hex(keyOf(elements)), key);

// The library writes a large integer as int 64 where the vectors have uint 64. Both are allowed.
const unsigned = (text) => text.replace(/^d3(?=[0-7])/, "cf");
for (const vector of vectors.values) {
  assert.deepEqual(decode(bytes(vector.bytes)), vector.value);
  assert.equal(unsigned(hex(encode(vector.value))), vector.bytes);
}

const frames = [...vectors.frames, ...login.frames];
const all = bytes(frames.map((vector) => vector.bytes).join(""));
for (const chunks of [[all], [...all].map((byte) => Buffer.of(byte))]) {
  const messages = [];
  for await (const payload of payloads(chunks)) messages.push(decode(payload));
  assert.deepEqual(
    messages,
    frames.map(({ message }) => message),
  );
}
const isSentByClients = ({ message: [tag] }) => tag < 96 && tag !== 65;
for (const vector of frames.filter(isSentByClients)) assert.equal(hex(frame(vector.message)), vector.bytes);

for (const { entries, fingerprint } of vectors.fingerprints) assert.equal(fingerprintOf(entries), BigInt(fingerprint));

const certificate = new X509Certificate(certificateFor(login["key.pem"]));
const expected = new X509Certificate(bytes(login.certificate));
for (const field of ["issuer", "subject", "validFrom", "validTo"]) assert.equal(certificate[field], expected[field]);
assert.equal(hex(pointOf(certificate.publicKey)), login.key);
assert.ok(certificate.verify(createPublicKey(login["issuer.pem"])));

for (const { why, key, who, name } of login.nodes) {
  const trust = new TrustSet(bytes(login.trust));
  trust.add(decode(bytes(who).subarray(4))[2]);
  assert.equal(trust.nodeWith(bytes(key)), name, why);
  assert.equal(new TrustSet(trust.toFile()).nodeWith(bytes(key)), name, why);
}

// A delete that the node has forgotten shows in the delta's fingerprint, and the full pass then reports it.
const [empty, one] = vectors.fingerprints;
const [{ path, dots }] = one.entries;
const [[incarnation, tick]] = dots;
const mirror = new Mirror();
mirror.begin(Pass.full);
mirror.row([[[incarnation, tick, [path, 0, 0, 21.5]]], 1]);
mirror.marker({ [incarnation]: [1, 3, 5, tick, tick + 1, tick + 2] }, true);
assert.deepEqual(mirror.context.ranges[incarnation].map(Number), [1, 3, 5, tick + 2]);
for (const { fingerprint } of [one, empty]) {
  mirror.begin(Pass.delta);
  assert.deepEqual(mirror.marker({}, false, fingerprint), []);
  assert.equal(mirror.mirrored, fingerprint === one.fingerprint);
}
mirror.begin(Pass.full);
assert.deepEqual(
  mirror.marker({}, true).map((entry) => [entry.path, entry.dots]),
  [[path, []]],
);
