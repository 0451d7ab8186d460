package api

import (
	"context"
	"database/sql"
	"os"
	"testing"
)

// openWithOneFree returns a scene whose pool has one connection beside the reserved one. That
// connection has the temporary table `kept`.
func openWithOneFree(t *testing.T) scene {
	if !sqlite {
		t.Skip("only SQLite rolls back by itself")
	}
	s := open(t)
	s.db.SetMaxOpenConns(2)
	_, err := s.db.Exec("CREATE TEMP TABLE kept(n integer PRIMARY KEY)")
	s.is(err, nil)
	return s
}

func TestALentConnectionSurvivesACommitAndAnOrdinaryRollback(t *testing.T) {
	s := openWithOneFree(t)
	owner := s.acquire()
	s.is(owner.Transact(ctx, s.insert), nil)
	s.is(owner.Transact(ctx, func(*sql.Tx) error { return os.ErrClosed }), os.ErrClosed)

	_, err := s.db.Exec("INSERT INTO kept VALUES (1)")
	s.is(err, nil)
}

func TestAWriteAfterSQLiteHasRolledBackSaysWhyItFailed(t *testing.T) {
	s := openWithOneFree(t)
	s.says(s.acquire().Transact(ctx, func(tx *sql.Tx) error {
		_, _ = tx.Exec("INSERT OR ROLLBACK INTO kept VALUES (1), (1)")
		_, err := tx.Exec("INSERT INTO kept VALUES (2)")
		return err
	}), "has already ended")
}

func TestAConnectionWhoseLoanHasNotEndedLeavesThePool(t *testing.T) {
	s := openWithOneFree(t)
	owner := s.acquire()
	brief, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, end := range []func(*sql.Tx){
		func(tx *sql.Tx) { tx.Rollback() },
		func(tx *sql.Tx) { tx.Commit() },
		func(*sql.Tx) { cancel() },
	} {
		s.equal(owner.Transact(brief, func(tx *sql.Tx) error { end(tx); return nil }) != nil, true)
		s.is(owner.Transact(ctx, s.insert), nil)
	}
}
