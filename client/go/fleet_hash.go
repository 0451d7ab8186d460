package fencedb // Which shard a key belongs to.

import (
	"encoding/binary"
	"hash/fnv"
	"strings"
	"unicode/utf8"
)

// ShardOf returns the key's shard, counted from 0, as fence_shard does. It sends nothing. It fails
// for an invalid key, or fewer than one shard.
func ShardOf(key string, shards int) (int, error) {
	if key == "" || len(key) > 1024 || !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return 0, failure(nil, "a key must be 1 to 1,024 bytes of UTF-8 without NUL")
	} else if shards < 1 {
		return 0, failure(nil, "the number of shards must be positive, not %d", shards)
	}
	hash := fnv.New64a()
	hash.Write(append(binary.LittleEndian.AppendUint64(nil, uint64(len(key))), key...))
	mixed := hash.Sum64() // MurmurHash3's finalizer follows
	mixed = (mixed ^ mixed>>33) * 0xff51afd7ed558ccd
	mixed = (mixed ^ mixed>>33) * 0xc4ceb9fe1a85ec53
	return int((mixed ^ mixed>>33) % uint64(shards)), nil
}
