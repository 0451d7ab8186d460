"""An owner's calls and transactions, the application's own, wrapped pools and a job's steps."""
