package fencedb

import (
	"context"
	"database/sql"
	"strings"
	"sync/atomic"
	"unicode/utf8"
)

// Put stores value under name, which has 1 to 255 bytes, and replaces any earlier one. The values
// belong to the key, so its next owner gets them. A nil value is stored as an empty one. It commits
// by itself, so inside a transaction call PutTx.
//
// After a lost reply it tries again. If that fails too, the error is ErrUnknownOutcome, and it is
// safe to call Put again. The error is ErrRefused if the key is lost.
func (o *Owner) Put(ctx context.Context, name string, value []byte) error {
	return o.put(ctx, nil, name, value)
}

// PutTx is Put as a part of tx, which comes from Transact or was given to Assert.
func (o *Owner) PutTx(ctx context.Context, tx *sql.Tx, name string, value []byte) error {
	if tx == nil {
		return errNoTx
	}
	return o.put(ctx, tx, name, value)
}

// Get returns the value of that name, and whether there is one, which may be empty. It reads from
// the primary, and then asks whether the key is still owned. If not, the error is ErrRefused.
func (o *Owner) Get(ctx context.Context, name string) (value []byte, found bool, err error) {
	return o.get(ctx, nil, name)
}

// GetTx is Get as tx sees the value, so also after PutTx. tx comes from Transact or was given to
// Assert.
func (o *Owner) GetTx(ctx context.Context, tx *sql.Tx, name string) (value []byte, found bool,
	err error) {
	if tx == nil {
		return nil, false, errNoTx
	}
	return o.get(ctx, tx, name)
}

// Trim removes the log's entries up to and including the idx through, for good, and returns their
// number. The next Append continues after the last idx, even if no entry is left. The errors are
// those of Put.
func (o *Owner) Trim(ctx context.Context, through int64) (int64, error) {
	o.appending.Lock() // an entry that is trimmed cannot be sent again
	defer o.appending.Unlock()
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

var errNoTx = failure(nil, "tx must not be nil")

// checkValueName is needed because the view would take a bad name for that of a missing value.
func checkValueName(name string) error {
	if len(name) < 1 || len(name) > 255 || !utf8.ValidString(name) || strings.Contains(name, "\x00") {
		return failure(nil, "name must have 1 to 255 bytes of UTF-8 without NUL")
	}
	return nil
}

func (o *Owner) put(ctx context.Context, tx *sql.Tx, name string, bytes []byte) error {
	if err := checkValueName(name); err != nil {
		return err
	} else if bytes == nil {
		bytes = []byte{} // not NULL
	}
	return o.change(ctx, tx, func(ctx context.Context, on querier) error {
		_, err := value[any](ctx, o.name.session, on,
			"SELECT fence.fenced_put($1, $2, $3, $4, $5, $6)", o.with(name, bytes)...)
		return err
	})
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

func (o *Owner) get(ctx context.Context, tx *sql.Tx, name string) ([]byte, bool, error) {
	if err := checkValueName(name); err != nil {
		return nil, false, err
	}
	s, query := o.name.session, "SELECT (SELECT value"+ofValue+")"
	if !s.sqlite {
		// A standby raises 25006 for this. The check cannot do that for it, because a pooler may
		// send the two statements to different servers.
		query += " WHERE NOT pg_catalog.pg_is_in_recovery() OR pg_catalog.txid_current() IS NULL"
	}
	read := func(ctx context.Context, on querier) (*[]byte, error) {
		found, err := value[*[]byte](ctx, s, on, s.onPrimary(query), o.name.namespace, o.name.key, name)
		if err == nil { // afterwards, so the value is not a successor's
			_, err = value[any](ctx, s, on, check, o.with()...)
		}
		return found, err
	}
	found, err := callAsOwner(ctx, o, tx, read)
	if err != nil || found == nil {
		return nil, false, err
	}
	return *found, true, nil
}

// callAsOwner runs statements in tx. If that is nil, they run on the pool and may be repeated.
func callAsOwner[T any](ctx context.Context, o *Owner, tx *sql.Tx,
	statements func(context.Context, querier) (T, error)) (result T, err error) {
	ctx, cancel := o.pastStop(ctx)
	defer cancel()
	s, lost := o.name.session, o.calls.Done()
	if err = o.Err(); err != nil {
		return result, err
	} else if tx != nil {
		result, err = bounded(ctx, s, s.timeout(), nil, func(ctx context.Context) (T, error) {
			return statements(ctx, tx)
		})
		return result, o.explained(ctx, err)
	}
	result, err = repeated(ctx, s, lost, func(ctx context.Context) (T, error) {
		return statements(ctx, s.db)
	})
	if o.noted(err) != nil && o.Err() != nil {
		err = o.Err()
	}
	return result, err
}

// change runs a statement in tx, or else in a transaction of its own. In autocommit, a call that is
// stuck in the network could undo a later one. A stuck COMMIT cannot, because the later change
// waits for its transaction.
func (o *Owner) change(ctx context.Context, tx *sql.Tx,
	statement func(context.Context, querier) error) error {
	if tx == nil {
		var done context.CancelFunc
		ctx, done = o.inTurn(ctx)
		defer done()
	}
	s := o.name.session
	var unanswered atomic.Int32 // commits
	_, err := callAsOwner(ctx, o, tx, func(ctx context.Context, on querier) (any, error) {
		if tx != nil {
			return nil, statement(ctx, on)
		} else if s.letKeeperFirst(); s.sqlite {
			return nil, statement(ctx, on)
		}
		own, err := begin(ctx, s.db, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		if err != nil {
			return nil, err
		}
		defer own.Rollback()
		if err = statement(ctx, own); err != nil {
			return nil, err
		}
		unanswered.Add(1)
		if err = own.Commit(); stateIn(err) != "" && !isBroken(err) {
			unanswered.Add(-1)
		}
		return nil, err
	})
	if err != nil && unanswered.Load() > 0 {
		return failure(ErrUnknownOutcome,
			"the commit was not confirmed, so it may or may not have happened: %v", err)
	}
	return err
}
