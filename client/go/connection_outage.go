package fencedb // When an outage begins, what is logged of it, and who outlasts it.

import (
	"sync"
	"sync/atomic"
	"time"
)

// outage keeps a session's calls away from a database that does not answer. They all wait for one
// attempt to reach it, where each would otherwise open a connection of its own.
type outage struct {
	mu        sync.Mutex
	begun     bool // also before the first connection
	pause     time.Duration
	notBefore time.Time
	attempt   *attempt
	waitEnd   time.Time    // of the wait after a failover, if that was logged
	logged    atomic.Bool  // since the last call that succeeded
	ended     atomic.Int64 // counts the outages that are over
}

// suspect begins an outage if err says that the pool may not lead to the primary, and returns
// whether it does say so.
func (s *Session) suspect(err error) bool {
	if !isBroken(err) && !isReadOnly(err) {
		return false
	}
	s.outage.mu.Lock()
	defer s.outage.mu.Unlock()
	s.outage.begun = true
	return true
}

// warn logs the first of a series of failures that no caller sees.
func (s *Session) warn(what string, err error) {
	if s.ctx.Err() == nil && !s.outage.logged.Swap(true) {
		s.log("fencedb: %s %s, and tries again: %v", s.label, what, err)
	}
}

// isNewWait is true once for each wait after a failover.
func (o *outage) isNewWait(remainingMs int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	isNew := time.Now().After(o.waitEnd)
	if isNew {
		o.waitEnd = time.Now().Add(time.Duration(remainingMs)*time.Millisecond + time.Second)
	}
	return isNew
}

// goodStart is made when a leader has led, or a member has held its member key. ZF012 then is no
// mistake in its setup, but transient, as when the policy quorum has no standby for a while.
type goodStart struct{ made, logged bool }

// outlasts returns whether a campaign or a poll is tried again after err. start may be nil.
func (s *Session) outlasts(what string, err error, start *goodStart) bool {
	if start != nil && start.made && codeOf(err) == "ZF012" {
		if !start.logged { // warn would hide it behind an outage, or repeat it after each read
			s.log("fencedb: %s %s, and tries again: %v", s.label, what, err)
		}
		start.logged = true
		return true
	} else if isTransient(err) {
		s.warn(what, err)
		return true
	}
	return false
}
