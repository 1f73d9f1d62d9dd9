// The client's certificate, and the key in the node's.

import { createECDH, createPrivateKey, createPublicKey, sign, X509Certificate } from "node:crypto";

/** @import { KeyObject } from "node:crypto" */

const ECDSA_WITH_SHA256 = Buffer.from("300a06082a8648ce3d040302", "hex");
const VERSION_3 = Buffer.from("a003020102", "hex");
const COMMON_NAME = Buffer.from("0603550403", "hex");
const COMPRESSED_P256 = Buffer.from("3039301306072a8648ce3d020106082a8648ce3d030107032200", "hex");
const [INTEGER, BIT_STRING, UTF8, UTC_TIME, GENERALIZED_TIME, SEQUENCE, SET] = [2, 3, 12, 23, 24, 0x30, 0x31];

/** Return one element of DER, of less than 64 KiB. @param {number} type @param {(Buffer | string)[]} parts */
function der(type, ...parts) {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const size = content.length;
  const sizeBytes = size < 256 ? [size] : [size >> 8, size & 255];
  const length = size < 128 ? sizeBytes : [0x80 + sizeBytes.length, ...sizeBytes];
  return Buffer.concat([Buffer.of(type, ...length), content]);
}

/** @param {string} name */
const commonName = (name) => der(SEQUENCE, der(SET, der(SEQUENCE, COMMON_NAME, der(UTF8, name))));

/** Return the key of the issuer that all clients use: the number 1. */
function issuerKey() {
  const number = Buffer.alloc(32).fill(1, 31);
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(number);
  const point = curve.getPublicKey();
  const [d, x, y] = [number, point.subarray(1, 33), point.subarray(33)].map((part) => part.toString("base64url"));
  return createPrivateKey({ format: "jwk", key: { kty: "EC", crv: "P-256", d, x, y } });
}

/** Return a certificate for a private key, both in PEM. @param {string} key */
export function certificateFor(key) {
  const signed = der(
    SEQUENCE,
    VERSION_3,
    der(INTEGER, Buffer.of(1)),
    ECDSA_WITH_SHA256,
    commonName("anybody"),
    der(SEQUENCE, der(UTC_TIME, "500101000000Z"), der(GENERALIZED_TIME, "99991231235959Z")),
    commonName("kvnode"),
    createPublicKey(key).export({ type: "spki", format: "der" }),
  );
  const signature = der(BIT_STRING, Buffer.of(0), sign("sha256", signed, issuerKey()));
  return new X509Certificate(der(SEQUENCE, signed, ECDSA_WITH_SHA256, signature)).toString();
}

/** Return a public key as a compressed point. @param {KeyObject} key */
export function pointOf(key) {
  const { crv, x, y } = key.export({ format: "jwk" });
  if (crv !== "P-256" || !x || !y) throw new Error("the key is not on P-256");
  const odd = Buffer.from(y, "base64url")[31] & 1;
  return Buffer.concat([Buffer.of(2 + odd), Buffer.from(x, "base64url")]);
}

/** Return the public key of a compressed point. @param {Buffer} point */
export const keyAt = (point) =>
  createPublicKey({ key: Buffer.concat([COMPRESSED_P256, point]), type: "spki", format: "der" });
