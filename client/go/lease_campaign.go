package fencedb // Waiting in line for a key, and claims at a given epoch.

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
	"uuid"
)

// Option configures Acquire, Claim, Once or Lead.
type Option func(*request)

// WithWait limits the wait for another owner of the key. The call then fails with ErrContended, and
// with 0 it does not wait. The default is no limit. If other calls of the session delay it for 2 s
// beyond a positive limit, the error is ErrConnectionLost. To also limit the wait for a slow
// database or a full pool, give the context a deadline.
func WithWait(wait time.Duration) Option { return func(r *request) { r.wait = wait } }

// WithMaxHold stops renewing the key's lease this long after it was acquired, even if the work
// makes progress. The default, 0, is no limit.
func WithMaxHold(hold time.Duration) Option { return func(r *request) { r.maxHold = hold } }

// WithWriter gives Claim the writer of a shard's executor. Use it only for a namespace that is
// bound to shards, which accepts no other writer. By default, Claim generates a new one.
func WithWriter(writer string) Option { return func(r *request) { r.writer = writer } }

// name identifies a key. In a context, it leads to the key's owner.
type name struct {
	session        *Session
	namespace, key string
}

func (n name) String() string { return quoted(n.namespace) + " " + quoted(n.key) }

type request struct {
	name
	wait, maxHold time.Duration
	writer        string
	awaitsServer  bool         // it waits for the first connection too
	resumes       bool         // see Owner
	idle          bool         // it has no work yet that could stall
	leads         bool         // it is a campaign of Lead
	retry         bool         // see WithRetry
	started       *atomic.Bool // a campaign of this call of Lead, Join or Acquire was answered
	interval      time.Duration
	overtaken     func(stored int64)
	job           *job // nil except in Once
	shard         *Shard
	parent        *Owner
}

var errClosed = failure(nil, "the session is closed")

func (s *Session) request(ctx context.Context, namespace, key string,
	options []Option) (request, error) {
	r := request{name: name{s, namespace, key}, wait: math.MaxInt64, started: new(atomic.Bool)}
	for _, option := range options {
		option(&r)
	}
	if _, limited := ctx.Deadline(); limited || r.wait != math.MaxInt64 {
		r.awaitsServer = true
	}
	switch outer, _ := ctx.Value(r.name).(*Owner); {
	case !utf8.ValidString(namespace) || !utf8.ValidString(key) ||
		strings.ContainsRune(namespace+key, 0):
		return r, failure(nil, "a namespace and a key must be UTF-8 without NUL: %v", r.name)
	case r.maxHold < 0:
		return r, failure(nil, "WithMaxHold cannot be negative")
	case outer != nil && outer.Err() == nil:
		return r, failure(nil, "this work already owns %v, and would wait for itself", r.name)
	case s.ctx.Err() != nil:
		return r, errClosed
	}
	return r, nil
}

// Acquire waits in line for a key and returns its owner, which the caller must release. A namespace
// has 1 to 255 bytes, and a key 1 to 1,024. ctx limits only the wait. While Acquire waits it holds
// no connection. Once one poll was answered, it outlasts every error of the database, except logins
// that are refused for ten leases. If its limit ends the wait then, it returns the last error.
//
// A session's calls for one key wait in order of arrival, and share one place in the key's line.
//
// The error is ErrContended, ErrSetup, ErrConnectionLost, or that of ctx. It is also an error if
// ctx comes from the key's current owner, because that work would wait for itself.
func (s *Session) Acquire(ctx context.Context, namespace, key string,
	options ...Option) (*Owner, error) {
	r, err := s.request(ctx, namespace, key, options)
	if err != nil {
		return nil, err
	}
	return s.campaign(ctx, r)
}

// standing is the answer to a poll.
type standing struct {
	Owned         bool
	Epoch, Last   int64 `json:",string"`
	Writer, Label string
	Position      int
	Failover      bool
	RemainingMs   int64  `json:"remaining_ms"`
	State, Run    string // of a job
	Tick          int64  `json:",string"`
}

// obstacle completes a sentence about a key that the poll has not won.
func (st standing) obstacle() string {
	if st.Failover {
		return fmt.Sprintf("may have a lease that a failover or restore has lost, for another %d ms;"+
			" an administrator can lower failover_wait", st.RemainingMs)
	} else if st.Label == "" {
		return "has another owner, or an earlier candidate"
	}
	return "is owned by " + quoted(st.Label)
}

func (st standing) skipped() bool { return st.State == "done" || st.State == "overtaken" }

// campaign returns neither an owner nor an error if a job is skipped. When ctx ends, a poll in
// flight and the resignation get a second, and then go on in the background.
func (s *Session) campaign(ctx context.Context, r request) (*Owner, error) {
	var owner *Owner
	var err error
	w := s.enqueue(r)
	waiting, end := context.WithCancel(context.Background())
	go func() {
		defer end()
		owner, err = w.waitInLine(ctx)
	}()
	if await(waiting, ctx.Done()) && sleep(waiting, time.Second) {
		go func() {
			if <-waiting.Done(); owner != nil {
				_ = owner.Release()
			}
		}()
	} else if err == nil || err != ctx.Err() {
		return owner, err
	}
	if last := w.lastFailure(); last != nil && ctx.Err() == context.DeadlineExceeded {
		return nil, join(ctx.Err(), last, "")
	}
	return nil, ctx.Err()
}

func (w *waiter) waitInLine(outer context.Context) (owner *Owner, err error) {
	s := w.session
	ctx, cancel := until(outer, s.ctx.Done())
	defer cancel()
	defer w.leave()
	if !w.awaitsServer && !isClosed(s.connected) { // the first waiter may await it for ever
		err = s.reach(ctx, nil)
	}
	if err == nil {
		if last := w.awaitFront(ctx); last != nil {
			err = w.endWith(*last)
		} else {
			owner, err = w.pollUntilWon(ctx, outer)
		}
	}
	if err != nil && outer.Err() != nil {
		return nil, outer.Err()
	} else if err != nil && s.ctx.Err() != nil {
		return nil, errClosed
	}
	return owner, err
}

// leave resigns unless another waiter inherits the place. That also ends a win that no call took.
func (w *waiter) leave() {
	if s, q := w.session, w.queue; w.dequeue() {
		if q.place.polled {
			s.undo(resign, w.namespace, w.key, hide(q.place.writer))
		}
		s.withdraw(q)
	}
}

// endWith returns the error of a wait that ends without the key, or nil if its job is skipped.
func (w *waiter) endWith(last outcome) error {
	switch {
	case isLocked(last.err):
		return join(w.contended("", "is in a file that is locked"), last.err, last.Writer)
	case last.err != nil:
		return last.err
	case last.skipped():
		w.job.last = last.standing
		return nil
	}
	return w.contended(last.Label, last.obstacle())
}

// pollUntilWon is the part of a queue's first waiter. ctx ends with outer or the session.
func (w *waiter) pollUntilWon(ctx, outer context.Context) (*Owner, error) {
	s, q, p := w.session, w.queue, &w.queue.place
	for retry := time.Duration(0); ctx.Err() == nil; {
		last, sent := w.pollForQueue(ctx)
		switch err := last.err; {
		case ctx.Err() != nil || s.ctx.Err() != nil:
			<-ctx.Done()
		case last.skipped() || w.left() <= 0 && !last.Owned:
			return nil, w.endWith(last)
		case err != nil:
			if !s.outlasts(err, q.started || w.started.Load()) {
				if errors.Is(err, errRefusedLogin) {
					w.endAll(outcome{err: givingUp(err)})
				}
				return nil, givingUp(err)
			} else if codeOf(err) != "ZF016" {
				s.failed(q, err)
			} else if !p.told { // only this key is locked
				w.logWait(standing{})
			}
			retry = connectPause(retry)
			w.sleep(ctx, retry-sent.elapsed())
		case last.Owned && sent.elapsed() > renewalInterval(s.lease):
			// Too little of the lease may be left, and a repeat renews it.
		case last.Owned:
			*p = newPlace()
			return s.own(outer, w.request, last.standing, sent)
		default:
			if last.Position != p.position {
				p.position, p.moved = last.Position, time.Now()
			} else if !p.told && w.began.elapsed() > 5*time.Second {
				w.logWait(last.standing)
			}
			if retry = 0; w.sleep(ctx, w.pollPause()) {
				p.moved = time.Now() // the line is about to move
			}
		}
	}
	return nil, ctx.Err()
}

// pollForQueue polls once, and tells the other waiters what concerns them.
func (w *waiter) pollForQueue(ctx context.Context) (last outcome, sent instant) {
	s, q := w.session, w.queue
	last.err = w.takeTurn(ctx)
	if sent = now(); last.err == nil {
		w.forgetWake()
		q.place.polled = true
		last.standing, last.err = s.poll(ctx, w.request, q.place.writer, w.began.elapsed())
		s.endTurn()
	}
	if last.err != nil {
		if ctx.Err() == nil { // otherwise the error may be this call's own
			w.share(&outcome{last.standing, last.err})
		}
		return last, sent
	}
	q.started = true
	w.started.Store(true)
	s.succeeded(q)
	switch {
	case last.skipped():
		q.place = newPlace() // the poll has resigned
		if w.interval == 0 { // an interval counts back from each call's start
			w.endAll(last)
		}
		w.share(nil)
	case last.Owned:
		w.share(&outcome{standing: standing{Label: s.label}})
	default:
		q.place.polled = last.Position == 0 || !w.resignsInPoll()
		w.share(&outcome{last.standing, last.err})
	}
	if last.Failover && w.resumes && s.failoverWait.isNew(last.RemainingMs) {
		w.logWait(last.standing)
	}
	return last, sent
}

// takeTurn gives up behind other calls soon after the wait's limit. A call that does not wait is
// owed its one poll.
func (w *waiter) takeTurn(ctx context.Context) error {
	s := w.session
	if err := s.reach(ctx, nil); err != nil {
		return err
	} else if w.wait <= 0 {
		return s.takeTurn(ctx, nil)
	}
	limit, cancel := context.WithDeadline(context.Background(),
		time.Now().Add(max(w.left(), 0)).Add(waitOverrun))
	defer cancel()
	return s.takeTurn(ctx, limit.Done())
}

// logWait warns, unless a standby waits for its leader.
func (w *waiter) logWait(last standing) {
	w.queue.place.told = true
	w.session.log(w.about(event{name: "waiting", warns: !w.leads || last.Failover}),
		"fencedb: waiting for %v, which %s", w.name, last.obstacle())
}

func (n name) contended(label, reason string) error {
	return &Error{Code: "ZF016", Detail: map[string]any{"label": label}, kind: ErrContended,
		message: fmt.Sprintf("ZF016 contended: %v %s", n, reason)}
}

func (s *Session) poll(ctx context.Context, r request, writer string,
	waited time.Duration) (found standing, err error) {
	// Cancelling a poll in flight could let it win after the resignation that follows.
	if ctx = context.WithoutCancel(ctx); r.job != nil {
		found, err = r.job.poll(ctx, r, writer, waited)
	} else {
		found, err = s.askStanding(ctx, writer,
			r.pollStatement("fence.fence_campaign($1, $2, $3, $4, $5)"),
			r.namespace, r.key, hide(writer), s.lease.Milliseconds(), s.label)
	}
	return found, s.withGrantAdvice(err, r.namespace)
}

func (s *Session) withGrantAdvice(err error, namespace string) error {
	if stateIn(err) == "42501" && !isBroken(err) {
		advice := failure(ErrSetup, "%v; as an administrator, run SELECT"+
			" fence.fence_grant_writer(%s, %s)", err, literal(s.role), literal(namespace))
		return &joined{advice, err, advice.Error()}
	}
	return err
}

func (r request) resignsInPoll() bool {
	return r.wait <= 0 && !r.session.sqlite && !r.session.distributed
}

// pollStatement selects a call of fence_campaign or fence_once. A volatile function in FROM runs
// once, and only CASE fixes the order of evaluation.
func (r request) pollStatement(call string) string {
	if !r.resignsInPoll() {
		return "SELECT " + call
	}
	return "SELECT answer FROM " + call + " AS answer WHERE CASE WHEN answer->'position' IS NULL" +
		" THEN true ELSE fence.fence_resign($1, $2, $3) IS NOT NULL END"
}

func (s *Session) askStanding(ctx context.Context, writer, query string,
	values ...any) (standing, error) {
	found := standing{Writer: writer}
	text, err := askInTurn[[]byte](ctx, s, nil, query, values...)
	if err == nil {
		err = json.Unmarshal(text, &found)
	}
	return found, err
}

// Claim takes a key at once, at an epoch that a queue or a shard assigned. The error is ErrRefused
// if the key already had this epoch or a higher one.
func (s *Session) Claim(ctx context.Context, namespace, key string, epoch int64,
	options ...Option) (*Owner, error) {
	r, err := s.request(ctx, namespace, key, options)
	if err != nil {
		return nil, err
	}
	if r.writer == "" {
		r.writer = newWriter()
	}
	won, sent, err := r.claimAt(ctx, epoch)
	if err != nil {
		return nil, err
	}
	return s.own(ctx, r, won, sent)
}

// claimAt takes one turn for all its statements, so that no wait for a turn uses up the lease.
func (r request) claimAt(ctx context.Context, epoch int64) (won standing, sent instant, _ error) {
	s, values := r.session, []any{r.namespace, r.key, epoch, hide(r.writer)}
	if err := s.takeTurn(ctx, nil); err != nil {
		return won, sent, err
	}
	defer s.endTurn()
	last, err := askInTurn[sql.NullInt64](ctx, s, nil, claim, values...)
	if err == nil && !s.sqlite { // an earlier owner may be paused with row locks
		_, err = askInTurn[any](ctx, s, nil, "SELECT fence.fence_evict($1, $2, $3, $4)", values...)
	}
	if sent = now(); err == nil {
		_, err = askInTurn[any](ctx, s, nil, renew, append(values, s.lease.Milliseconds())...)
	}
	return standing{Epoch: epoch, Writer: r.writer, Last: last.Int64}, sent, err
}

func newWriter() string { return uuid.NewV4().String() }
