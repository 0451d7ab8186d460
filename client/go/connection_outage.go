package fencedb // What is logged of an outage, and who outlasts it.

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
)

const mostKinds = 32 // of error that one outage logs at once

// outage lasts from a failure that no caller sees until nothing fails any more. A party is what
// can fail and try again: a campaign, a member's polls, the renewals or a release.
type outage struct {
	mu       sync.Mutex
	host     string // the last that was connected
	began    instant
	kinds    map[string]bool // nil unless there is an outage
	parties  map[any]bool    // that have failed, and have neither succeeded nor ended since
	last     error
	due      time.Duration // the outage's age at the next reminder
	reminder *time.Timer
}

var (
	digits = regexp.MustCompile(`[0-9]+`)
	// A library may put a statement's parameters into its error, and so any owner's writer.
	uuids = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
)

// failed notes that a party will try again after err.
func (s *Session) failed(party any, err error) {
	kind := anyCodeOf(err)
	if kind == "" {
		kind, _, _ = strings.Cut(escaped(err.Error()), escaped("\n"))
		kind = digits.ReplaceAllString(kind, "")
	}
	o := &s.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.last = err; o.kinds == nil {
		o.began, o.due = now(), nextReminder(0)
		o.kinds, o.parties = map[string]bool{kind: true}, map[any]bool{}
		s.logOutage("outage", "cannot use the database%s, and will try again")
	} else if !o.kinds[kind] && len(o.kinds) < mostKinds {
		o.kinds[kind] = true
		s.logOutage("outage-continues", stillCannot)
	}
	if o.parties[party] = true; o.reminder == nil {
		o.reminder = time.AfterFunc(o.due-o.began.elapsed(), s.remind)
	}
}

const stillCannot = "still cannot use the database%s after %.1f s"

func (s *Session) remind() {
	o := &s.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reminder = nil; len(o.parties) == 0 || s.ctx.Err() != nil {
		return
	}
	if o.due <= o.began.elapsed() { // otherwise this is the timer of an earlier outage
		s.logOutage("outage-continues", stillCannot)
	}
	for o.due <= o.began.elapsed() {
		o.due = nextReminder(o.due)
	}
	o.reminder = time.AfterFunc(o.due-o.began.elapsed(), s.remind)
}

// succeeded ends the outage unless another party still fails.
func (s *Session) succeeded(party any) {
	o := &s.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if delete(o.parties, party); o.kinds != nil && len(o.parties) == 0 {
		if o.kinds, o.last = nil, nil; o.reminder != nil && o.reminder.Stop() {
			o.reminder = nil
		}
		s.logOutage("outage-ended", "can use the database%s again, after %.1f s")
	}
}

// withdraw is for a party that tries no more. That does not show that the database works, so the
// outage ends only with the next success.
func (s *Session) withdraw(party any) {
	s.outage.mu.Lock()
	defer s.outage.mu.Unlock()
	delete(s.outage.parties, party)
}

// logOutage needs the lock. The format takes the host and, but for the first event, the seconds.
func (s *Session) logOutage(name, format string) {
	o := &s.outage
	age, values := o.began.elapsed(), []any{""}
	if o.host != "" {
		values[0] = " at " + o.host
	}
	if name != "outage" {
		values = append(values, age.Seconds())
	}
	text := fmt.Sprintf(format, values...)
	e := warning(name).with("host", o.host, "duration_ms", age.Milliseconds())
	if o.last != nil {
		e = e.withCode(o.last)
		text += ": " + uuids.ReplaceAllString(wordsOf(o.last), "(uuid)")
	}
	s.log(e, "fencedb: %s %s", s.label, text)
}

// outlasts returns whether a campaign or a member's poll is tried again after err. `started` says
// that a campaign of this call was answered, so that the error is no mistake in its setup.
func (s *Session) outlasts(err error, started bool) bool {
	var resized *wrongSize
	if errors.Is(err, errRefusedLogin) {
		return !s.isLockedOut()
	}
	return isTransient(err) ||
		started && err != errClosed && !isPoolClosed(err) && !errors.As(err, &resized)
}

// givingUp completes an error that was not outlasted.
func givingUp(err error) error {
	if errors.Is(err, errRefusedLogin) {
		return fmt.Errorf("%w; giving up, because logins have been refused for ten leases", err)
	}
	return err
}
