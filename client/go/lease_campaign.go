package fencedb // Waiting in line for a key, and claims at a given epoch.

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// Option configures Acquire, Claim, Once or Lead.
type Option func(*request)

// WithWait limits the wait for another owner of the key. The call then fails with ErrContended, and
// with 0 it does not wait. The default is no limit. To also limit the wait for a slow database or a
// full pool, give the context a deadline.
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
	var failed atomic.Pointer[error] // the last poll's
	waiting, end := context.WithCancel(context.Background())
	go func() {
		defer end()
		owner, err = s.waitInLine(ctx, r, &failed)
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
	if last := failed.Load(); last != nil && ctx.Err() == context.DeadlineExceeded {
		return nil, join(ctx.Err(), *last, "")
	}
	return nil, ctx.Err()
}

func (s *Session) waitInLine(outer context.Context, r request,
	failed *atomic.Pointer[error]) (owner *Owner, err error) {
	ctx, cancel := until(outer, s.ctx.Done())
	defer cancel()
	defer s.withdraw(failed)
	writer, polled := newWriter(), false
	var last standing
	defer func() {
		if owner != nil || !polled || last.skipped() {
			return
		} else if last.Owned {
			s.undo(release, r.namespace, r.key, last.Epoch, hide(last.Writer))
		} else if s.campaigns.Load() { // also ends a win whose reply was not read
			s.undo(resign, r.namespace, r.key, hide(writer))
		}
	}()
	began, moved, told, retry := now(), time.Now(), false, time.Duration(0)
	for {
		err = s.reach(ctx, nil)
		sent, position := now(), last.Position
		if err == nil {
			polled = true
			last, err = s.poll(ctx, r, writer, began.elapsed())
		}
		if err == nil {
			r.started.Store(true)
			failed.Store(nil)
			s.succeeded(failed)
		}
		if err == nil && last.Failover && r.resumes && s.failoverWait.isNew(last.RemainingMs) {
			told = true
			r.logWait(last)
		}
		over := began.elapsed() >= r.wait
		switch {
		case outer.Err() != nil:
			return nil, outer.Err()
		case s.ctx.Err() != nil:
			return nil, errClosed
		case over && isLocked(err):
			return nil, join(r.contended("", "is in a file that is locked"), err, writer)
		case err != nil:
			if over || !r.awaitsServer && !isClosed(s.connected) {
				return nil, err
			} else if !s.outlasts(err, r.started.Load()) {
				return nil, givingUp(err)
			} else if cause := err; codeOf(err) != "ZF016" {
				failed.Store(&cause)
				s.failed(failed, err)
			} else if !told { // only this key is locked
				told = true
				r.logWait(standing{})
			}
			retry = connectPause(retry)
			sleep(ctx, min(retry-sent.elapsed(), r.wait-began.elapsed()))
			continue
		case last.skipped():
			return nil, nil
		case last.Owned && s.campaigns.Load() && sent.elapsed() > renewalInterval(s.lease):
			continue // too little of the lease may be left, and a repeat renews it
		case last.Owned:
			return s.own(outer, r, last, sent)
		case over:
			return nil, r.contended(last.Label, last.obstacle())
		case last.Position != position:
			moved = time.Now()
		case !told && began.elapsed() > 5*time.Second:
			told = true
			r.logWait(last)
		}
		pause := max(time.Since(moved)/10, time.Duration(last.Position+1)*2*time.Millisecond)
		sleep(ctx, min(min(pause, 500*time.Millisecond), r.wait-began.elapsed()))
		retry = 0
	}
}

// logWait warns, unless a standby waits for its leader.
func (r request) logWait(last standing) {
	r.session.log(r.about(event{name: "waiting", warns: !r.leads || last.Failover}),
		"fencedb: waiting for %v, which %s", r.name, last.obstacle())
}

func (n name) contended(label, reason string) error {
	return &Error{Code: "ZF016", Detail: map[string]any{"label": label}, kind: ErrContended,
		message: fmt.Sprintf("ZF016 contended: %v %s", n, reason)}
}

func (s *Session) poll(ctx context.Context, r request, writer string,
	waited time.Duration) (found standing, err error) {
	// Cancelling a poll in flight could let it win after the resignation that follows.
	if ctx = (detached{ctx}); r.job != nil {
		found, err = r.job.poll(ctx, r, writer, waited)
	} else {
		found, err = s.pollKey(ctx, r.name, writer)
	}
	return found, withGrantAdvice(err, r.namespace)
}

func withGrantAdvice(err error, namespace string) error {
	if stateIn(err) == "42501" && !isBroken(err) {
		advice := failure(ErrSetup, "%v; as an administrator, run SELECT"+
			" fence.fence_grant_writer(role, '%s')", err, strings.ReplaceAll(namespace, "'", "''"))
		return &joined{advice, err, advice.Error()}
	}
	return err
}

func (s *Session) pollKey(ctx context.Context, n name, writer string) (standing, error) {
	if !s.campaigns.Load() {
		return s.askStanding(ctx, writer, "SELECT fence.try_fence_acquire($1, $2, $3)",
			n.namespace, n.key, s.lease.Milliseconds())
	}
	return s.askStanding(ctx, writer, "SELECT fence.fence_campaign($1, $2, $3, $4, $5)",
		n.namespace, n.key, hide(writer), s.lease.Milliseconds(), s.label)
}

func (s *Session) askStanding(ctx context.Context, writer, query string,
	values ...any) (standing, error) {
	found := standing{Writer: writer}
	text, err := ask[[]byte](ctx, s, nil, query, values...)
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
	writer := hide(r.writer)
	last, err := ask[sql.NullInt64](ctx, s, nil, claim, namespace, key, epoch, writer)
	if err == nil && !s.sqlite { // an earlier owner may be paused with row locks
		_, err = ask[any](ctx, s, nil, "SELECT fence.fence_evict($1, $2, $3, $4)",
			namespace, key, epoch, writer)
	}
	if err != nil {
		return nil, err
	}
	sent := now()
	if _, err = ask[any](ctx, s, nil, renew,
		namespace, key, epoch, writer, s.lease.Milliseconds()); err != nil {
		return nil, err
	}
	return s.own(ctx, r, standing{Epoch: epoch, Writer: r.writer, Last: last.Int64}, sent)
}

func newWriter() string {
	var b [16]byte
	if _, err := rand.Read(b[:]); err != nil {
		panic(errors.New("fencedb: the system has no source of randomness"))
	}
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
