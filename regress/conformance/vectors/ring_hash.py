#!/usr/bin/env python3
"""The hash of core/hash/ring_hash.h, written anew in Python, and the golden vectors made with it.

usage: ring_hash.py > ring_hash.json

The file is an object of three lists:
  hashes  {"texts", "hash"}                 the hash of several texts, as a decimal string of 64 bits
  shards  {"key", "shards", "shard"}        to which of so many shards a key belongs
  homes   {"homes", "scope", "key", "home"} which of the homes arbitrates a key of a scope
"""
import json

MASK = 2 ** 64 - 1


def fnv_1a(data):
    """FNV-1a of 64 bits, as published by G. Fowler, L. C. Noll and K.-P. Vo."""
    state = 14695981039346656037
    for byte in data:
        state = (state ^ byte) * 1099511628211 & MASK
    return state


def fmix64(mixed):
    """The finalizer of MurmurHash3 of 64 bits, as published by A. Appleby."""
    mixed = (mixed ^ mixed >> 33) * 18397679294719823053 & MASK
    mixed = (mixed ^ mixed >> 33) * 14181476777654086739 & MASK
    return mixed ^ mixed >> 33


def ring_hash(*texts):
    """Of the texts, each behind its length in bytes."""
    parts = [text.encode() for text in texts]
    return fmix64(fnv_1a(b"".join(len(part).to_bytes(8, "little") + part for part in parts)))


def shard_of(key, shards):
    return ring_hash(key) % shards


def home_of(homes, scope, key):
    """The highest hash wins, of equal ones the byte-wise greater name."""
    return max(homes, key=lambda home: (ring_hash(home, scope, key), home.encode()), default=None)


KEYS = ["a", "b", "c", "k1", "k2", "k10", "o-17", "orders", "Orders", "order 17", " ", "0", "00", "7/a\\/b",
        "\x01", "\x7f", "'\"%_{}", "Zürich", "日本", "🔒", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
        "x" * 254, "x" * 255, "é" * 127]
SHARDS = [1, 2, 3, 8, 16, 100, 1024, 10007, 16383, 16384]
TEXTS = [[], [""], ["", ""], ["a"], ["", "a"], ["a", ""], ["ab", "c"], ["a", "bc"], ["abc"],
         ["local", "orders", "o-17"], ["local", "orders", "o-18"], ["日本", "🔒"], ["x" * 256],
         ["x" * 300, "y"], ["\x01"], ["\x7f", "\x80", "\u07ff", "\uffff"]]

# Of equal hash, whatever scope and key follow: FNV-1a is nearly linear, so a lattice finds such.
TIED = ["d80qo4fbo7nu", "nggotedeueom"]
HOMES = [[], ["local"], ["a", "b"], ["b", "a"], ["db-1", "db-2", "db-3"], ["Zürich", "zürich", "日本"],
         [f"home-{number}" for number in range(12)], TIED, TIED[::-1], [*TIED, "db-1"]]
SCOPED = [("orders", "o-17"), ("orders", "o-18"), ("ab", "c"), ("a", "bc"), ("accounts", "42"),
          ("orders", "42"), ("日本", "🔒"), ("x" * 255, "y" * 255), (" ", "\x01")]


def vectors():
    return {"hashes": [{"texts": texts, "hash": str(ring_hash(*texts))} for texts in TEXTS],
            "shards": [{"key": key, "shards": shards, "shard": shard_of(key, shards)}
                       for shards in SHARDS for key in KEYS],
            "homes": [{"homes": homes, "scope": scope, "key": key, "home": home_of(homes, scope, key)}
                      for homes in HOMES for scope, key in SCOPED]}


def as_text(found):
    """A line for each vector."""
    lists = [f'"{name}": [\n' + ",\n".join(json.dumps(one, ensure_ascii=False) for one in ones) + "\n]"
             for name, ones in found.items()]
    return "{" + ",\n".join(lists) + "}\n"


if __name__ == "__main__":
    print(as_text(vectors()), end="")
