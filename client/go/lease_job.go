package fencedb // A scheduled job, from fence_once to fence_finish.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"
)

// WithMinInterval makes Once also skip the job if a successful run began less than this long before
// the call. The default, 0, is no interval. Acquire and Lead ignore this option.
func WithMinInterval(interval time.Duration) Option {
	return func(r *request) { r.interval = interval }
}

// WithOnOvertaken sets the function that Once calls when it skips a tick because a later one is
// done. The function gets the later tick. The skipped tick may never have run, so the default logs
// a warning.
func WithOnOvertaken(overtaken func(stored int64)) Option {
	return func(r *request) { r.overtaken = overtaken }
}

// Once runs a scheduled job. It calls work as the key's owner, unless this tick or a later one is
// done, and returns whether it called work. Other callers wait while one runs the job, so a run
// that fails or crashes is repeated. A skip is logged to WithEventLogger. To use a time as the
// tick, pass the scheduled time's Unix(), as the other clients do. Their tick for a date is that
// date's midnight in UTC.
//
// The tick is done when the transaction given to Owner.Finish commits. Without that call, it is
// done when work returns nil before ctx ends. If the job's last transaction was rolled back, Once
// returns an error, and the tick is not done.
//
// If a transaction that was given to Owner.Assert is still open when work returns, the tick is
// marked as done in that transaction, and the caller must commit it. The contexts of the work and
// the owner then stay alive until a lease after the transaction has ended, because database/sql
// rolls back a transaction whose context ends.
//
// After a lost connection, Once repeats the mark for one lease, unless ctx ends or the key is lost.
//
// The error is ErrRefused if the key was lost before the tick was marked, and ErrUnknownOutcome if
// the marking got no reply. The others are those of Session.Acquire, of work and of ctx.
func (s *Session) Once(ctx context.Context, namespace, key string, tick int64, work Work,
	options ...Option) (bool, error) {
	return s.once(ctx, namespace, key, sql.NullInt64{Int64: tick, Valid: true}, work, options)
}

// OncePer is Once with WithMinInterval(interval) and without a tick. The interval must be positive.
func (s *Session) OncePer(ctx context.Context, namespace, key string, interval time.Duration,
	work Work, options ...Option) (bool, error) {
	options = append([]Option{WithMinInterval(interval)}, options...)
	return s.once(ctx, namespace, key, sql.NullInt64{}, work, options)
}

func (s *Session) once(ctx context.Context, namespace, key string, tick sql.NullInt64, work Work,
	options []Option) (bool, error) {
	r, err := s.request(ctx, namespace, key, options)
	if err != nil {
		return false, err
	} else if r.interval < 0 || r.interval == 0 && !tick.Valid {
		return false, failure(nil, "the interval must be positive, not %v", r.interval)
	} else if r.interval < time.Second && r.interval%time.Millisecond != 0 { // a number without a unit
		s.log(r.about(warning("implausible-interval")), "fencedb: the interval of %v is in"+
			" nanoseconds, so it is only %v; multiply it by a unit, as in %d * time.Second",
			r.name, r.interval, int64(r.interval))
	}
	r.job = &job{tick: tick, steps: map[string]*sql.Tx{}}
	o, err := s.campaign(ctx, r)
	if err != nil {
		return false, err
	} else if o == nil {
		r.reportSkip()
		return false, nil
	}
	defer o.Release()
	if _, err = o.run(ctx, work); err == nil {
		err = o.orAbandon(func() error { return o.conclude(ctx) })
	}
	return true, err
}

// reportSkip logs why the last poll has skipped the job, and calls the function of WithOnOvertaken.
func (r request) reportSkip() {
	tick, last := r.job.tick, r.job.last
	e, run, reason := info("skipped"), "the run", "it is done"
	if tick.Valid {
		run = fmt.Sprintf("tick %d", tick.Int64)
	}
	if last.State == "overtaken" {
		reason = fmt.Sprintf("the later tick %d is done", last.Tick)
		if r.overtaken == nil {
			e = warning("overtaken")
		} else {
			defer r.overtaken(last.Tick)
		}
	} else if !tick.Valid || r.interval > 0 && tick.Int64 != last.Tick {
		reason = fmt.Sprintf("it last ran less than %v ago", r.interval)
	}
	r.session.log(r.about(e), "fencedb: skipped %s of %v, because %s", run, r.name, reason)
}

// conclude asks the database to mark the run, after its work has returned nil.
func (o *Owner) conclude(ctx context.Context) error {
	s, stopped := o.name.session, ctx.Err()
	if stopped == nil {
		stopped = o.Err()
	}
	o.stopCalls() // rolls back a Transact that is left open
	steps, open, explicit := o.job.outcome()
	if stopped != nil && !explicit { // work may have stopped halfway
		return stopped
	}
	var first error
	for _, tx := range open {
		done, err := bounded(context.WithoutCancel(ctx), s, s.deadline, nil,
			func(ctx context.Context) (bool, error) { return o.markOn(ctx, tx, steps) })
		if done && err == nil {
			o.outlast(tx)
			return nil
		} else if errors.Is(err, sql.ErrTxDone) {
			continue
		} else if s.sqlite { // tx has the write lock
			return o.notDone(explicit, err, stopped)
		} else if first == nil {
			first = err
		}
	}
	o.stopWork(nil)
	o.asserted.Store(nil)
	done, err := o.markOnPool(ctx, steps)
	if errors.Is(err, ErrConnectionLost) {
		return failure(ErrUnknownOutcome, "cannot confirm that %v is done: %v", o.name, err)
	} else if done && err == nil {
		return nil
	}
	return o.notDone(explicit, err, first, stopped)
}

// markOn returns false if the database declines the mark because of the steps.
func (o *Owner) markOn(ctx context.Context, on querier, steps string) (bool, error) {
	return value[bool](ctx, o.name.session, on, "SELECT fence.fence_finish($1, $2, $3, $4, $5, $6)",
		o.with(o.job.last.Run, steps)...)
}

// markOnPool sends the mark even if ctx has ended. Without its mark the job would run again, so
// after a lost connection it is repeated for one lease, while ctx and the ownership last.
func (o *Owner) markOnPool(ctx context.Context, steps string) (bool, error) {
	s := o.name.session
	mark := func(ctx context.Context, pool runner) (bool, error) {
		s.letRenewalFirst()
		return committed(ctx, s, pool, func(on querier) (bool, error) {
			return o.markOn(ctx, on, steps)
		})
	}
	limited, cancel := context.WithTimeout(ctx, s.lease)
	defer cancel()
	done, err := repeatedOnPool(context.WithoutCancel(ctx), s, nil, mark)
	for (isBroken(err) || isReadOnly(err)) && o.Sleep(limited, renewalPause(s.lease)) == nil {
		last := err
		done, err = repeatedOnPool(limited, s, o.ctx.Done(), mark)
		if isReadOnly(err) || err != nil && limited.Err() != nil {
			err = last // The new error would hide that the job may be marked.
		}
	}
	return done, err
}

// notDone returns the first of these errors, or else says why the database has declined the mark.
func (o *Owner) notDone(explicit bool, errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return o.noted(err)
		}
	}
	reason := "one of its transactions was rolled back or is still open, or the server has crashed;" +
		" to let one transaction decide whether the job is done, call Owner.Finish first in it"
	if explicit {
		reason = "no transaction that was given to Finish or FinishWith has committed"
	}
	return failure(nil, "the job %v is not done, because %s", o.name, reason)
}

// Finish asserts the key and marks the run of Once as done, if the job's main transaction commits.
// Call it first in that transaction, and return the transaction's error from the job. Its errors
// are those of Assert. Once then fails unless such a transaction commits, so a retry must call
// Finish again.
func (o *Owner) Finish(ctx context.Context, tx *sql.Tx) error {
	if o.job == nil {
		return errNoJob
	}
	o.job.explicit.Store(true)
	if err := o.Assert(ctx, tx); err != nil {
		return err
	}
	return o.explained(ctx, o.FinishWith(func(query string, values ...any) error {
		return o.runIn(ctx, tx, query, values...)
	}))
}

var errNoJob = failure(nil, "Finish needs an owner from Once")

// FinishWith is Owner.Finish for a transaction that is not a *sql.Tx. exec must run one statement
// in that transaction. FinishWith calls it a few times, and returns its first error. Commit before
// the work returns.
func (o *Owner) FinishWith(exec func(query string, values ...any) error) error {
	if o.job == nil {
		return errNoJob
	}
	query, values, err := o.Assertion()
	if err != nil {
		return err
	}
	// Each fails outside a transaction, where the mark would commit apart from the job.
	if o.name.session.sqlite {
		err = exec(query, values...)
	} else if err = exec("SAVEPOINT fence_is_open"); err == nil {
		err = exec("RELEASE fence_is_open")
	}
	if err == nil {
		err = exec(o.name.session.dialect("SELECT fence.fence_finish($1, $2, $3, $4, $5)"),
			revealed(o.with(o.job.last.Run))...)
	}
	return o.noted(FromDriver(err))
}

func (j *job) poll(ctx context.Context, r request, writer string,
	waited time.Duration) (_ standing, err error) {
	s, interval := r.session, r.interval.Milliseconds()
	if interval == 0 && r.interval > 0 {
		interval = 1
	}
	j.last, err = s.askStanding(ctx, writer,
		r.pollStatement("fence.fence_once($1, $2, $3, $4, $5, $6, $7, $8)"),
		r.namespace, r.key, hide(writer), j.tick, interval, s.lease.Milliseconds(), s.label,
		waited.Milliseconds())
	return j.last, err
}
