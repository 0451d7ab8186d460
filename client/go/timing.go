package fencedb // The protocol's numbers; docs/internals/client-protocol.md says what each is for.

import "time"

const (
	renewalBatch    = 2000 // keys in one fence_renew_many
	releaseDeadline = 2 * time.Second
	releasePause    = 200 * time.Millisecond
	termInterval    = 250 * time.Millisecond

	longestPollPause = 500 * time.Millisecond
	eagerPollPause   = 100 * time.Millisecond // for each key that the session waits for
	eagerWait        = 5 * time.Second

	waitOverrun = 2 * time.Second
	queueNotice = time.Second

	longestWorkPause = 32 // times fleetInterval
	// lateDeadline ends a late attempt to connect. Linux gives up on a silent host after 127 s.
	lateDeadline = 5 * time.Minute
)

func renewalInterval(lease time.Duration) time.Duration { return lease / 3 }
func renewalPause(lease time.Duration) time.Duration    { return min(lease/20, time.Second/2) }
func fleetInterval(lease time.Duration) time.Duration   { return min(lease/10, time.Second) }

// lossAfter leaves a quarter of the lease to stop work that the database cannot fence.
func lossAfter(lease time.Duration) time.Duration { return lease * 3 / 4 }

// renewalDeadline leaves time for a second attempt before the key is given up.
func renewalDeadline(lease time.Duration) time.Duration { return max(lease/5, time.Second/5) }

// callDeadline limits connecting, and each statement that has no other deadline.
func callDeadline(lease time.Duration) time.Duration {
	return min(max(lease*2/5, 5*time.Second), 30*time.Second)
}

// commitDeadline is for an owner's transaction, which may have deferred triggers.
func commitDeadline(lease time.Duration) time.Duration { return max(callDeadline(lease), lease) }

// connectPause returns the pause that follows this one, after another failure.
func connectPause(previous time.Duration) time.Duration {
	return min(max(2*previous, 50*time.Millisecond), time.Second)
}

// nextWorkPause does the same after work has failed. Both pauses are multiples of fleetInterval.
func nextWorkPause(previous time.Duration) time.Duration {
	return min(max(2*previous, 2), longestWorkPause)
}

// refusalLimit is how long a session outlasts logins that are all refused.
func refusalLimit(lease time.Duration) time.Duration { return 10 * lease }

// hangingConnectPause is the least time between attempts to connect while so many hang.
func hangingConnectPause(hanging int) time.Duration {
	if hanging < 3 {
		return 0
	}
	return time.Duration(hanging) * 2 * time.Second
}

// nextReminder returns the age of an outage at the reminder that follows the one at this age.
func nextReminder(age time.Duration) time.Duration {
	return min(max(3*age, 10*time.Second), age+time.Hour)
}
