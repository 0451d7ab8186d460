package fencedb // The SQLite connection that work gets in an owner's transaction.

import (
	"context"
	"strings"
	"sync"
)

// After some errors SQLite rolls back by itself, and the work's next statement would commit without
// an assertion. So the extension is told that the connection is lent until a savepoint is released.
// If the transaction ends before that, the connection refuses every commit for the rest of its life.

// beginLent is beginFor on SQLite. It keeps such a connection from returning to the pool.
func (s *Session) beginLent(life context.Context) (standardTx, error) {
	conn, err := s.dial(life)
	if err != nil {
		return standardTx{}, err
	}
	// A rollback by database/sql itself could still be running when the connection is checked.
	lasting := context.WithoutCancel(life)
	tx, err := conn.BeginTx(lasting, nil)
	if err != nil {
		conn.Close()
		return standardTx{}, err
	}
	end := sync.OnceFunc(func() {
		_ = tx.Rollback()
		lent, err := value[bool](lasting, s, conn, "SELECT fence_config('lent')")
		if lent || err != nil && !isUnknownSetting(err) {
			s.discard(conn, false)
		}
		conn.Close()
	})
	context.AfterFunc(life, end)
	return standardTx{s, tx, end}, nil
}

// lend sets the savepoint that begins the loan.
func lend(ctx context.Context, tx transaction, savepoint string) error {
	_, err := tx.text(ctx, "SAVEPOINT "+savepoint)
	if err == nil {
		_, err = tx.text(ctx, "SELECT fence_config('lent', 1)")
	}
	if isUnknownSetting(err) {
		return nil
	}
	return err
}

// isUnknownSetting recognises the answer of an extension that is older than 0.11.0.
func isUnknownSetting(err error) bool { return codeOf(err) == "ZF010" }

// isRefusedCommit recognises the extension's commit hook, whose error names no constraint.
func isRefusedCommit(err error) bool { return strings.HasSuffix(err.Error(), "constraint failed") }
