package fencedb // A key's log.

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"math"
	"sync/atomic"
)

const appendEntry = "SELECT fence.fenced_append($1, $2, $3, $4, $5, $6)"

// Entry is one entry of a key's log.
type Entry struct {
	Idx     int64  // The entry's position in the log
	Epoch   int64  // The epoch at which it was written; 0 if it was written without one
	Payload []byte // The entry's content
}

// Append commits an entry at the end of the key's log and returns its idx. After a lost reply it
// sends the entry again, which the database stores once. If that gets no reply either, the error
// is ErrUnknownOutcome, and the owner ends because it no longer knows where its log ends.
func (o *Owner) Append(ctx context.Context, payload []byte) (int64, error) {
	unlock, err := o.lockLog(ctx)
	if err != nil {
		return 0, err
	}
	defer unlock()
	ctx, done := o.inTurn(ctx)
	defer done()
	if loss := o.Err(); loss != nil {
		return 0, loss
	} else if ctx.Err() != nil {
		return 0, ctx.Err()
	} else if payload == nil {
		payload = []byte{} // not NULL
	}
	next := o.last.Load() + 1
	s, lost, values := o.name.session, o.calls.Done(), o.with(next, payload)
	var attempts atomic.Int32 // that may have stored it
	_, err = queued(ctx, s, s.deadline, lost, func(ctx context.Context) (int64, error) {
		attempts.Add(1)
		s.letRenewalFirst()
		idx, err := commit[int64](ctx, s, s.db, appendEntry, values...)
		if isReadOnly(err) {
			attempts.Add(-1)
		}
		return idx, err
	})
	if err == nil {
		o.last.Store(next)
		o.Progress()
		return next, nil
	}
	answered := int32(1) // the attempt whose error this is
	if isReadOnly(err) || is(err, ErrConnectionLost, context.Canceled, context.DeadlineExceeded) {
		answered = 0
	}
	refusal, refused := errors.AsType[*Error](o.noted(err))
	neverStored := refused && refusal.Detail["already_stored"] == false
	if attempts.Load() == 0 && o.Err() != nil {
		return 0, o.Err()
	} else if attempts.Load() > answered && !neverStored {
		err = failure(ErrUnknownOutcome, "entry %d may or may not have been stored: %v", next, err)
		o.lose(err)
	}
	return 0, err
}

// AppendWith commits an entry together with the writes of work, all or none, and returns its idx.
// It is Transact with the entry appended first, so the rules and errors are those of Transact.
// After ErrUnknownOutcome the owner ends, because it no longer knows where its log ends.
//
// The owner's other appends and Trim wait until it returns, so work must not call them. It may
// call PutTx and TrimTx.
func (o *Owner) AppendWith(ctx context.Context, payload []byte,
	work func(*sql.Tx) error) (int64, error) {
	// The lock comes before the transaction, as in Append, or the two could wait for each other.
	unlock, err := o.lockLog(ctx)
	if err != nil {
		return 0, err
	}
	defer unlock()
	if payload == nil {
		payload = []byte{} // not NULL
	}
	next, worked := o.last.Load()+1, false
	err = o.Transact(ctx, func(tx *sql.Tx) error {
		err := o.change(ctx, tx, func(ctx context.Context, on querier) error {
			_, err := value[int64](ctx, o.name.session, on, appendEntry, o.with(next, payload)...)
			return err
		})
		if err == nil {
			err = work(tx)
		}
		worked = err == nil
		return err
	})
	if err == nil {
		o.last.Store(next)
		return next, nil
	} else if worked && errors.Is(err, ErrUnknownOutcome) {
		o.lose(err)
	}
	return 0, err
}

// lockLog waits until no other call of this owner may move the end of the log.
func (o *Owner) lockLog(ctx context.Context) (unlock func(), _ error) {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	select {
	case o.appending <- struct{}{}:
		return func() { <-o.appending }, nil
	case <-o.calls.Done():
		return nil, cmp.Or(o.Err(), o.calls.Err())
	case <-ctx.Done():
		return nil, cmp.Or(o.Err(), ctx.Err())
	}
}

// Read calls visit for each entry of the key's log whose idx is at least from, until visit returns
// an error. It fetches 100 entries at a time, and holds no connection while visit runs. With 0 as
// from, it begins at the first entry that remains.
//
// It fails if it would skip entries that were trimmed, and the owner keeps its key. It also fails
// if the log ends before an entry that this owner knows of, unless that entry was trimmed.
func (o *Owner) Read(ctx context.Context, from int64, visit func(Entry) error) error {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	s := o.name.session
	fields := func(entry *Entry) []any { return []any{&entry.Idx, &entry.Epoch, &entry.Payload} }
	for {
		values, last := []any{o.name.namespace, o.name.key, from}, o.last.Load()
		page, err := callAsOwner(ctx, o, nil, func(ctx context.Context, on querier) ([]Entry, error) {
			return rows(ctx, s, on, fields, s.onPrimary("SELECT idx, coalesce(epoch, 0), payload"+
				" FROM fence.oplog_read($1, $2, $3, NULL, 100)"), values...)
		})
		if err == nil && 1 <= from && from <= last && (len(page) == 0 || page[0].Idx != from) {
			err = o.refuseTrimmed(ctx, from)
		}
		if err == nil && len(page) == 0 && from <= last && last > 0 {
			err = o.requireTrimmed(ctx, last)
		}
		if err != nil {
			return cmp.Or(o.Err(), err)
		} else if len(page) == 0 {
			return nil
		}
		for _, entry := range page {
			if err := visit(entry); err != nil || entry.Idx == math.MaxInt64 {
				return err
			}
			from = entry.Idx + 1
		}
	}
}

// refuseTrimmed is for a page that does not begin at from. The log may only have a gap there.
func (o *Owner) refuseTrimmed(ctx context.Context, from int64) error {
	s := o.name.session
	through, err := ask[sql.NullInt64](ctx, s, o.calls.Done(),
		s.onPrimary("SELECT fence.oplog_trimmed($1, $2)"), o.name.namespace, o.name.key)
	if isUnknownFunction(err) { // The server is older than 0.11.0.
		return nil
	} else if err != nil || from > through.Int64 {
		return err
	}
	return failure(nil, "the log of %v was trimmed through idx %d, so it cannot be read from idx %d;"+
		" read a newer snapshot, or read from 0 to get what remains", o.name, through.Int64, from)
}

// requireTrimmed is for a read that has ended before an idx that was stored.
func (o *Owner) requireTrimmed(ctx context.Context, idx int64) error {
	s, lost := o.name.session, o.calls.Done()
	trimmed, err := ask[bool](ctx, s, lost, s.onPrimary("SELECT count(*) > 0 FROM fence.oplog_status"+
		" WHERE namespace = $1 AND key = $2 AND last_idx >= $3 AND coalesce(first_idx > $3, true)"),
		o.name.namespace, o.name.key, idx)
	if trimmed || err != nil {
		return err
	} else if _, err = ask[any](ctx, s, lost, check, o.with()...); err != nil {
		return o.noted(err) // the key may have been deleted
	}
	return failure(nil, "the log of %v was not read up to idx %d, which was stored; send reads to"+
		" the primary, and run fence_doctor there", o.name, idx)
}

// Trim removes the log's entries up to and including the idx through, for good, and returns their
// number. The next Append continues after the last idx, even if no entry is left. The errors are
// those of Put.
func (o *Owner) Trim(ctx context.Context, through int64) (int64, error) {
	unlock, err := o.lockLog(ctx) // an entry that is trimmed cannot be sent again
	if err != nil {
		return 0, err
	}
	defer unlock()
	return o.trim(ctx, nil, through)
}

// TrimTx is Trim as a part of tx, which comes from Transact or was given to Assert. Do not trim
// the idx of an Append that has not returned yet.
func (o *Owner) TrimTx(ctx context.Context, tx *sql.Tx, through int64) (int64, error) {
	if tx == nil {
		return 0, errNoTx
	}
	return o.trim(ctx, tx, through)
}

func (o *Owner) trim(ctx context.Context, tx *sql.Tx, through int64) (int64, error) {
	if through < 0 {
		return 0, failure(nil, "through must be at least 0, not %d", through)
	}
	var removed atomic.Int64
	if err := o.change(ctx, tx, func(ctx context.Context, on querier) error {
		count, err := value[int64](ctx, o.name.session, on,
			"SELECT fence.fenced_drop_prefix($1, $2, $3, $4, $5)", o.with(through)...)
		if count > 0 { // a repeat finds nothing to do if the first attempt was stored
			removed.Store(count)
		}
		return err
	}); err != nil {
		return 0, err
	}
	return removed.Load(), nil
}
