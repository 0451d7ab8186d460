package fencedb // A scheduled job, from fence_once to fence_finish.

import (
	"context"
	"database/sql"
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
// The tick is done when work returns nil before ctx ends, whatever errors work has handled. To have
// a run repeated, return its error. If work has called Owner.Finish, that transaction decides
// instead.
//
// If one transaction that was given to Owner.Assert is still open when work returns, the tick is
// marked as done in that transaction, and the caller must commit it. The contexts of the work and
// the owner then stay alive until a lease after the transaction has ended, because database/sql
// rolls back a transaction whose context ends. If that transaction has failed, if there are two,
// or if a call of Transact is still running, Once returns an error, and the tick is not done.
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
	r.job = &job{tick: tick}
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
		run = "tick " + tickText(tick.Int64)
	}
	if last.State == "overtaken" {
		reason = fmt.Sprintf("the later tick %s is done", tickText(last.Tick))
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

// tickText adds the date to a tick that stands for one, as midnights from 2001 to 9999 do.
func tickText(tick int64) string {
	const day, first, end = 86_400, 1_000_000_000, 253_402_300_800
	if tick%day != 0 || tick < first || tick >= end {
		return fmt.Sprint(tick)
	}
	return fmt.Sprintf("%d (%s)", tick, time.Unix(tick, 0).UTC().Format(time.DateOnly))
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
		_, err := o.valueIn[any](ctx, tx, query, values...)
		return err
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
	o.job.explicit.Store(true)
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
