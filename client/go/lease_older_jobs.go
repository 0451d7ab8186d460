package fencedb // Jobs on a server without fence_once.

import (
	"context"
	"strconv"
	"strings"
	"time"
)

// olderCalls run a job on Fence 0.2.0 and 0.3.0. A step is its transaction's ID on PostgreSQL, so
// it misses the rollback of a savepoint. On SQLite the transaction stores a random one.
type olderCalls struct{ inLine bool }

const (
	put      = "SELECT fence.fenced_put_text($1, $2, $3, $4, $5, $6)"
	ofValue  = " FROM fence.fenced_values WHERE namespace = $1 AND key = $2 AND name = $3"
	tickName = "fence.tick"
	stepName = "fence.transaction"
	// The given steps of other transactions, each with its status.
	otherSteps = ` FROM unnest(string_to_array($1::text, ' ')) AS step,
		pg_xact_status(nullif(step, 'failed')::xid8) AS status
		WHERE step IS DISTINCT FROM pg_current_xact_id_if_assigned()::text`
)

func (c *olderCalls) once(ctx context.Context, r request, writer string,
	_ time.Duration) (standing, error) {
	s := r.session
	if r.interval > 0 {
		return standing{}, failure(ErrSetup, "an interval needs Fence 0.4 or later; upgrade it")
	}
	marks, err := c.readTick(ctx, r)
	if marks.skipped() && c.inLine {
		s.undo(resign, r.namespace, r.key, hide(writer))
	}
	if marks.skipped() || err != nil {
		return marks, err
	}
	c.inLine = s.campaigns.Load()
	found, err := s.pollKey(ctx, r, writer)
	if found.Owned { // the previous owner may have finished meanwhile
		if marks, err = c.readTick(ctx, r); marks.skipped() || err != nil {
			s.undo(release, r.namespace, r.key, found.Epoch, hide(found.Writer))
			return marks, err
		}
	}
	return found, err
}

func (*olderCalls) readTick(ctx context.Context, r request) (found standing, err error) {
	text, err := ask[string](ctx, r.session, nil, r.session.onPrimary("SELECT value"+ofValue),
		r.namespace, r.key, tickName)
	if err != nil && strings.Contains(err.Error(), "no such table") {
		return found, nil // the campaign says what is missing
	} else if err != nil || text == "" {
		return found, err
	} else if found.Tick, err = strconv.ParseInt(text, 10, 64); err != nil {
		err = failure(nil, "the value fence.tick of %v is %s, which is no tick", r.name,
			quoted(text))
	} else if found.Tick > r.job.tick.Int64 {
		found.State = "overtaken"
	} else if found.Tick == r.job.tick.Int64 {
		found.State = "done"
	}
	return found, err
}

func (*olderCalls) step(ctx context.Context, o *Owner, tx transaction,
	steps string) (string, error) {
	s := o.name.session
	if _, err := tx.text(ctx, assert, o.with()...); err != nil {
		return "", err
	} else if s.sqlite {
		step := newWriter()
		_, err = tx.text(ctx, put, o.with(stepName, step)...)
		return step, err
	}
	return tx.text(ctx, s.onPrimary("SELECT concat_ws(' ', pg_current_xact_id(),"+
		" string_agg(step, ' '))"+otherSteps+" AND status = 'in progress'"), steps)
}

func (c *olderCalls) finish(ctx context.Context, o *Owner, on querier, steps string) (bool, error) {
	s, n := o.name.session, o.name
	stands, err := value[bool](ctx, s, on, s.onPrimary("SELECT count(*) > 0"+ofValue+" AND epoch = $4"),
		n.namespace, n.key, tickName, o.epoch)
	if stands || err != nil {
		return stands, err
	} else if _, err = value[any](ctx, s, on, check, o.with()...); err != nil {
		return false, err
	} else if s.sqlite {
		stands, err = value[bool](ctx, s, on, "SELECT count(*) > 0"+ofValue+
			" AND CAST(value AS TEXT) = $4", n.namespace, n.key, stepName, steps)
	} else {
		stands, err = value[bool](ctx, s, on, s.onPrimary(
			"SELECT count(*) = 0"+otherSteps+" AND status IS DISTINCT FROM 'committed'"), steps)
	}
	if stands = stands || steps == ""; stands && err == nil {
		query, values := c.mark(o)
		_, err = value[any](ctx, s, on, query, values...)
	}
	return stands, err
}

func (*olderCalls) mark(o *Owner) (string, []any) {
	return put, o.with(tickName, strconv.FormatInt(o.job.tick.Int64, 10))
}
