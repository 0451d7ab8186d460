"""Maps a key to its shard."""
from .._arguments import Key, key_text, shard_count

MASK = 2**64 - 1


def shard_of(key: Key, shards: int) -> int:
    """Returns the key's shard, from 0 to `shards` - 1, as the SQL function `fence_shard` does. It
    sends nothing. Raises ValueError for an argument that is out of range.

    Args:
        key: 1 to 1,024 bytes.
        shards: The number of shards, 1 to 2^31 - 1.
    """
    data, state = key_text(key).encode(), 14695981039346656037
    if not 1 <= len(data) <= 1024:
        raise ValueError(f"key must have 1 to 1,024 bytes, not {len(data)}")
    for byte in len(data).to_bytes(8, "little") + data:  # FNV-1a
        state = (state ^ byte) * 1099511628211 & MASK
    for factor in 0xff51afd7ed558ccd, 0xc4ceb9fe1a85ec53:  # MurmurHash3's finalizer
        state = (state ^ state >> 33) * factor & MASK
    return (state ^ state >> 33) % shard_count(shards, most=2**31 - 1)
