"""Members, balancing, draining and a shard's work."""
