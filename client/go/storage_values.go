package fencedb // A key's values.

import (
	"context"
	"database/sql"
	"strings"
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

func (o *Owner) get(ctx context.Context, tx *sql.Tx, name string) ([]byte, bool, error) {
	if err := checkValueName(name); err != nil {
		return nil, false, err
	}
	s, query := o.name.session, "SELECT (SELECT value FROM fence.fenced_values"+
		" WHERE namespace = $1 AND key = $2 AND name = $3)"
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
