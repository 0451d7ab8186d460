package fencedb // The protocol's numbers; see docs/internals/client-protocol.md.

import "time"

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func longer(a, b time.Duration) time.Duration {
	if a > b {
		return a
	}
	return b
}

// connectPause returns the pause that follows this one, after another failure.
func connectPause(pause time.Duration) time.Duration {
	return shorter(longer(2*pause, 50*time.Millisecond), time.Second)
}
