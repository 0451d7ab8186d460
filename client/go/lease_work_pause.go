package fencedb // The pause after work has failed.

import (
	"errors"
	"time"
)

// workPause keeps a leader or a shard whose work fails again and again from using up epochs.
type workPause struct {
	intervals time.Duration // of the pause, which doubles with each failure in a row
	until     time.Time
}

// after returns the pause that follows the end of this owner's work. `failed` says that it ended
// with an error or a panic, and `earned` that trying again at once would not help.
func (p workPause) after(o *Owner, failed, earned bool) workPause {
	interval := fleetInterval(o.name.session.lease)
	if !failed || o.began.elapsed() >= longestWorkPause*interval {
		p = workPause{}
	}
	if earned {
		p.intervals = nextWorkPause(p.intervals)
		p.until = time.Now().Add(p.intervals * interval)
	}
	return p
}

// needsNoPause tells whether work that has failed with err may succeed at once in the next term.
func needsNoPause(err error) bool { return isTransient(err) || errors.Is(err, ErrUnknownOutcome) }

// logFailure takes an error or the value of a panic.
func (o *Owner) logFailure(cause any) {
	err, _ := cause.(error)
	o.name.session.log(o.about(warning("work-failed")).withCode(err),
		"fencedb: the work of %v failed: %s", o, without(o.writer(), cause))
}
