"""What a key stores: its log and its values."""
