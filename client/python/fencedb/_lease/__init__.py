"""Campaigns, renewal, release, stalls and the claim after a failover."""
