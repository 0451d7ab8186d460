package fencedb // The calls of a session that wait for the same key.

import (
	"container/list"
	"context"
	"database/sql"
	"time"
)

// queue holds calls that would send the same poll. Only the first one polls, so the session has one
// place in the key's line, and sessions take turns however many waiters each has.
type queue struct {
	// Session.mu guards these two.
	waiters list.List // of *waiter
	latest  *outcome  // nil until a poll has one that holds for the others too

	// Only the first waiter uses these two.
	place   place
	started bool // see request
}

// schedule separates the queues of a key. It is zero unless the calls are jobs.
type schedule struct {
	tick     sql.NullInt64
	interval time.Duration
}

// place is what the next waiter inherits if the first one gives up. Otherwise waiters with a limit
// would never reach the front of the line.
type place struct {
	writer   string
	polled   bool // so the writer may be in the line, or own the key
	position int
	moved    time.Time
	told     bool // the wait was logged
}

func newPlace() place { return place{writer: newWriter(), moved: time.Now()} }

// outcome is the result of a poll.
type outcome struct {
	standing
	err error
}

type waiter struct {
	request
	began    instant
	schedule schedule
	queue    *queue
	entry    *list.Element
	woken    chan struct{} // keeps a signal, so that a release during a poll is not missed
	verdict  *outcome      // see endAll; Session.mu guards it
}

// enqueue gives a call that does not wait a queue of its own.
func (s *Session) enqueue(r request) *waiter {
	w := &waiter{request: r, began: now(), woken: make(chan struct{}, 1)}
	if r.job != nil {
		w.schedule = schedule{r.job.tick, r.interval}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	queues := s.queues[r.name]
	if queues == nil || r.wait <= 0 {
		queues = map[schedule]*queue{}
	}
	if r.wait > 0 {
		s.queues[r.name] = queues
	}
	if queues[w.schedule] == nil {
		queues[w.schedule] = &queue{place: newPlace()}
	}
	w.queue = queues[w.schedule]
	w.entry = w.queue.waiters.PushBack(w)
	return w
}

// dequeue returns whether it was the last waiter.
func (w *waiter) dequeue() bool {
	s, q := w.session, w.queue
	s.mu.Lock()
	defer s.mu.Unlock()
	first := q.waiters.Front() == w.entry
	if q.waiters.Remove(w.entry); q.waiters.Len() > 0 {
		if first {
			wake(q.waiters.Front())
		}
		return false
	}
	if w.wait > 0 {
		if delete(s.queues[w.name], w.schedule); len(s.queues[w.name]) == 0 {
			delete(s.queues, w.name)
		}
	}
	return true
}

func (w *waiter) left() time.Duration { return max(w.wait, 0) - w.began.elapsed() }

// awaitFront returns nil once the waiter is the first, or else the outcome that ends its wait. Its
// limit does not end it before there is one, because the job may be done, or the database down.
func (w *waiter) awaitFront(ctx context.Context) *outcome {
	for ctx.Err() == nil {
		w.session.mu.Lock()
		first, latest, verdict := w.queue.waiters.Front() == w.entry, w.queue.latest, w.verdict
		w.session.mu.Unlock()
		switch left := w.left(); {
		case verdict != nil:
			return verdict
		case left <= 0 && latest != nil:
			return latest
		case first:
			return nil
		case left <= 0:
			await(ctx, w.woken)
		default:
			w.sleep(ctx, left)
		}
	}
	return &outcome{err: ctx.Err()}
}

// share keeps the first waiter's outcome for those whose waits end behind it.
func (w *waiter) share(latest *outcome) {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	if w.queue.latest == nil && latest != nil {
		for next := w.entry.Next(); next != nil; next = next.Next() {
			wake(next)
		}
	}
	w.queue.latest = latest
}

// lastFailure returns the error of the queue's last poll, unless only the key was locked.
func (w *waiter) lastFailure() error {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	if latest := w.queue.latest; latest != nil && codeOf(latest.err) != "ZF016" {
		return latest.err
	}
	return nil
}

// endAll ends the waits behind this one with an outcome that their own polls would only repeat.
func (w *waiter) endAll(verdict outcome) {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	for next := w.entry.Next(); next != nil; next = next.Next() {
		next.Value.(*waiter).verdict = &verdict
		wake(next)
	}
}

// pollPause is the time until the first waiter's next poll.
func (w *waiter) pollPause() time.Duration {
	s, p := w.session, &w.queue.place
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holders[w.name] != nil { // its release wakes the waiter, which polls to notice a depose
		return longestPollPause
	}
	pause := max(time.Since(p.moved)/10, time.Duration(p.position+1)*2*time.Millisecond)
	if !s.sqlite && p.position == 1 && w.began.elapsed() < eagerWait {
		pause = min(pause, eagerPollPause*time.Duration(len(s.queues)))
	}
	return min(pause, longestPollPause)
}

// sleep ends at the wait's limit at the latest. It returns whether the waiter was woken.
func (w *waiter) sleep(ctx context.Context, pause time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, min(pause, w.left()))
	defer cancel()
	return await(ctx, w.woken)
}

// wakeWaiters follows a release of the key.
func (n name) wakeWaiters() {
	n.session.mu.Lock()
	defer n.session.mu.Unlock()
	for _, q := range n.session.queues[n] {
		wake(q.waiters.Front())
	}
}

func wake(entry *list.Element) {
	select {
	case entry.Value.(*waiter).woken <- struct{}{}:
	default:
	}
}

// forgetWake precedes a poll, which will see every release so far.
func (w *waiter) forgetWake() {
	select {
	case <-w.woken:
	default:
	}
}
