package fencedb // An owner's own transaction on pgx, without database/sql.

import (
	"context"
	"database/sql"
	"sync"
)

// NativeTx is what Transact needs of a transaction. The pgx.Tx of pgx 4 and 5 has it, with
// pgconn.CommandTag as Tag and pgx.Row as Row. Each method must return soon after its context has
// ended. After Commit or Rollback, each must fail without using the connection.
type NativeTx[Tag any, Row interface{ Scan(...any) error }] interface {
	Exec(ctx context.Context, query string, values ...any) (Tag, error)
	QueryRow(ctx context.Context, query string, values ...any) Row
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

// Transact is Owner.Transact for pgx without database/sql, as River and sqlc use it. It calls work
// in a transaction that has asserted the key. It commits if work returns nil, and returns nil only
// if the commit succeeded. Otherwise the error is that of begin, of work or of ctx, ErrRefused,
// ErrConnectionLost or ErrUnknownOutcome. work must not commit or roll back.
//
// begin is the method Begin of a *pgxpool.Pool or a *pgx.Conn on the session's database, or a
// function that calls BeginTx. It may be called again after a connection has failed. It must run no
// query, and must not be the Begin of a pgx.Tx, whose Commit stores nothing. Transact fails for
// both, without calling work. It closes a connection that is read-only.
//
// Give each statement the context that work receives. It ends with ctx or the key, but goes on
// while a shard drains. Only one goroutine may use a pgx.Tx, so the rollback waits until work has
// returned or panicked. If work hangs, the key's next owner evicts the transaction.
func Transact[Tag any, Row interface{ Scan(...any) error }, Tx NativeTx[Tag, Row]](
	ctx context.Context, owner *Owner, begin func(context.Context) (Tx, error),
	work func(ctx context.Context, tx Tx) error) error {
	call := &nativeCall[Tag, Row]{owner: owner, detached: context.WithoutCancel(ctx),
		begin: func(ctx context.Context) (NativeTx[Tag, Row], error) { return begin(ctx) }}
	defer call.close()
	return asOwner(ctx, owner, call.open, func(life context.Context, t nativeTx[Tag, Row]) error {
		return work(life, t.tx.(Tx))
	})
}

// nativeCall is one call of Transact. It does what database/sql would: it lets one goroutine at a
// time use the connection, and leaves no transaction open.
type nativeCall[Tag any, Row interface{ Scan(...any) error }] struct {
	owner    *Owner
	detached context.Context // has the caller's values, for pgx's tracers
	begin    func(context.Context) (NativeTx[Tag, Row], error)

	mu       sync.Mutex
	last     NativeTx[Tag, Row] // it may have ended
	readOnly error              // why a connection was closed
}

var errNotNew = failure(nil, "begin must return a new transaction, not a savepoint or one that"+
	" has run a query; pass the Begin of a pool or a connection")

func (c *nativeCall[Tag, Row]) open(_, ctx context.Context) (none nativeTx[Tag, Row], _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil { // Transact may have returned
		return none, ctx.Err()
	}
	_ = c.rollBack(c.last) // of an attempt that took too long
	tx, err := c.begin(ctx)
	if isBroken(err) && c.readOnly != nil { // a *pgx.Conn has no other connection
		return none, c.readOnly
	} else if isLogin(err) {
		err = c.owner.name.session.notConnected(ctx, err)
	}
	if c.owner.name.session.noteLoginOfWork(err); err != nil {
		return none, err
	}
	c.last = tx
	// This changes nothing in a transaction that writes, but PostgreSQL refuses it in a savepoint.
	if _, err = tx.Exec(ctx, "SET TRANSACTION NOT DEFERRABLE"); err != nil {
		if _ = c.rollBack(tx); stateIn(err) == "25001" {
			err = errNotNew
		}
		return none, err
	}
	return nativeTx[Tag, Row]{c, tx}, nil
}

// close waits for the calls that asOwner has left behind. Their contexts have ended.
func (c *nativeCall[Tag, Row]) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.rollBack(c.last)
}

// rollBack goes on after a cancellation or a loss, because pgx closes the connection if a rollback
// fails. It takes a lease at most, or Lead could take the work for stuck.
func (c *nativeCall[Tag, Row]) rollBack(tx NativeTx[Tag, Row]) error {
	if tx == nil {
		return nil
	}
	s := c.owner.name.session
	ctx, cancel := context.WithTimeout(c.detached, min(s.deadline, s.lease))
	defer cancel()
	return tx.Rollback(ctx)
}

// nativeTx is the transaction of one attempt.
type nativeTx[Tag any, Row interface{ Scan(...any) error }] struct {
	call *nativeCall[Tag, Row]
	tx   NativeTx[Tag, Row]
}

func (t nativeTx[Tag, Row]) text(ctx context.Context, query string, values ...any) (string, error) {
	c := t.call
	c.mu.Lock()
	defer c.mu.Unlock()
	var found sql.NullString
	err := t.tx.QueryRow(ctx, query, values...).Scan(&found)
	if isReadOnly(err) { // the pool would keep it, so let a rollback fail, which closes it
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_, c.readOnly = t.tx.Rollback(ended), err
	}
	return found.String, err
}

func (t nativeTx[Tag, Row]) commit(ctx context.Context) error {
	t.call.mu.Lock()
	defer t.call.mu.Unlock()
	return t.tx.Commit(ctx)
}

func (t nativeTx[Tag, Row]) rollback() error {
	t.call.mu.Lock()
	defer t.call.mu.Unlock()
	return t.call.rollBack(t.tx)
}
