"""What it takes to read a file by its description, without any help of Fence."""
import re
import struct

import transcript

MASK = 2**64 - 1


def rotate(word, bits):
    return (word << bits | word >> (64 - bits)) & MASK


def siphash128(key, message):
    """SipHash-2-4 with a 128-bit result, from its paper; slow and plain."""
    k0, k1 = struct.unpack("<QQ", key)
    v = [k0 ^ 0x736f6d6570736575, k1 ^ 0x646f72616e646f6d ^ 0xee,
         k0 ^ 0x6c7967656e657261, k1 ^ 0x7465646279746573]

    def rounds(count):
        for _ in range(count):
            v[0] = (v[0] + v[1]) & MASK
            v[1] = rotate(v[1], 13) ^ v[0]
            v[0] = rotate(v[0], 32)
            v[2] = (v[2] + v[3]) & MASK
            v[3] = rotate(v[3], 16) ^ v[2]
            v[0] = (v[0] + v[3]) & MASK
            v[3] = rotate(v[3], 21) ^ v[0]
            v[2] = (v[2] + v[1]) & MASK
            v[1] = rotate(v[1], 17) ^ v[2]
            v[2] = rotate(v[2], 32)

    padded = message + bytes(7 - len(message) % 8) + bytes([len(message) % 256])
    for word, in struct.iter_unpack("<Q", padded):
        v[3] ^= word
        rounds(2)
        v[0] ^= word
    v[2] ^= 0xee
    rounds(4)
    low = v[0] ^ v[1] ^ v[2] ^ v[3]
    v[1] ^= 0xdd
    rounds(4)
    return struct.pack("<QQ", low, v[0] ^ v[1] ^ v[2] ^ v[3])


def number(value):
    return struct.pack("<Q", value % 2**64)


def text(value):
    data = value.encode() if isinstance(value, str) else value
    return number(len(data)) + data


def described_tables():
    """{table: (tag or None, columns)}, with the columns in the page's order."""
    page = (transcript.TOP / "docs/internals/file-format.md").read_text(encoding="utf-8")
    found = re.findall(r"^\*\*(fence_\w+)\*\*(?:, tag (\d+))?[^`]*`([^`]+)`", page, re.M)
    return {table: (int(tag) if tag else None, re.findall(r"\w+", columns))
            for table, tag, columns in found}
