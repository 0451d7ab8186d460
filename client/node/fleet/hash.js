'use strict';
// The shard of a key, as core/hash/ring_hash.h computes it.
const check = require('../arguments');

/** @type {(value: bigint) => bigint} */
const wrapped = (value) => BigInt.asUintN(64, value);

/** @type {(key: import('../index').Key, shards: number) => number} */
function shardOf(key, shards) {
  const text = check.key(key), length = Buffer.byteLength(text);
  check.shards(shards, 2 ** 31 - 1);
  if (length < 1 || length > 1024) throw new RangeError('key must have 1 to 1,024 bytes');
  let hash = 0xcbf29ce484222325n;  // FNV-1a, over the length in eight bytes and the text
  for (const byte of [length & 255, length >> 8, 0, 0, 0, 0, 0, 0, ...Buffer.from(text)]) {
    hash = wrapped((hash ^ BigInt(byte)) * 0x100000001b3n);
  }
  for (const factor of [0xff51afd7ed558ccdn, 0xc4ceb9fe1a85ec53n]) {  // MurmurHash3's finalizer
    hash = wrapped((hash ^ hash >> 33n) * factor);
  }
  return Number((hash ^ hash >> 33n) % BigInt(shards));
}

module.exports = { shardOf };
