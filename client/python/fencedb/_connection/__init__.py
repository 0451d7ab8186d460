"""Drivers, dialing, the pool, statements and the table of errors."""
