"""Calls as a key's owner, its transactions, the application's own, and whether a job is done."""
