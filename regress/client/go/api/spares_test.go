package api

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

const crowdSize = 12

// crowd is a session whose owners write at the same time.
type crowd struct {
	scene
	owners [crowdSize]*fencedb.Owner
	pids   [crowdSize]int // of the last round
	logins atomic.Int64
}

func openCrowd(t *testing.T, mostConnections int) *crowd {
	if sqlite {
		t.Skip("SQLite has no logins")
	}
	c := &crowd{}
	db := drivers.OpenAfter(url, func(context.Context) error { c.logins.Add(1); return nil })
	db.SetMaxOpenConns(mostConnections)
	session, err := fencedb.NewSession(ctx, db, fencedb.WithLease(time.Minute))
	c.scene = scene{t, session, db, t.Name()}
	c.is(err, nil)
	t.Cleanup(func() { c.Close(); db.Close() })
	for i := range c.owners {
		c.owners[i], err = c.Acquire(ctx, "scene", fmt.Sprint(c.key, i))
		c.is(err, nil)
	}
	return c
}

// round has a transaction of every owner open at once, and returns the number of logins.
func (c *crowd) round() int64 {
	before := c.logins.Load()
	var open, ended sync.WaitGroup
	open.Add(crowdSize)
	for i, owner := range c.owners {
		ended.Go(func() {
			arrive := sync.OnceFunc(open.Done)
			defer arrive()
			if err := owner.Transact(ctx, func(tx *sql.Tx) error {
				arrive()
				open.Wait()
				return tx.QueryRow("SELECT pg_backend_pid()").Scan(&c.pids[i])
			}); err != nil {
				c.Error(err)
			}
		})
	}
	ended.Wait()
	return c.logins.Load() - before
}

func (c *crowd) until(what string, holds func() bool) {
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatal("it did not come to pass that ", what)
		}
	}
}

// fill repeats the round, because spares can expire between two rounds on a busy machine.
func (c *crowd) fill() {
	c.until("a round needs no login", func() bool { return c.round() == 0 })
}

func TestSparesSaveLoginsAndReturnWhenIdle(t *testing.T) {
	c := openCrowd(t, 0)
	c.fill()
	c.until("only the reserved connection is in use", func() bool { return c.db.Stats().InUse == 1 })
}

func TestSparesReturnAtClose(t *testing.T) {
	c := openCrowd(t, 0)
	c.fill()
	c.is(c.Close(), nil)
	c.equal(c.db.Stats().InUse, 0)
}

func TestSparesThatAreBrokenFailNoCall(t *testing.T) {
	c, other := openCrowd(t, 0), open(t)
	c.fill()
	pids := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.pids), "[]"), " ", ",")
	backends := " FROM pg_stat_activity WHERE pid IN (" + pids + ")"
	_, err := other.db.Exec("SELECT pg_terminate_backend(pid)" + backends)
	c.is(err, nil)
	c.until("their backends have ended", func() (ended bool) {
		c.is(other.db.QueryRow("SELECT count(*) = 0"+backends).Scan(&ended), nil)
		return ended
	})
	c.is(c.owners[0].Put(ctx, "name", nil), nil)
}

func TestSparesAreNotKeptFromAPoolWithALimit(t *testing.T) {
	c := openCrowd(t, 2*crowdSize)
	for range 3 {
		c.round()
	}
	// The pool had two idle connections, and the session's own is not among the transactions'.
	if logins := c.round(); logins < crowdSize-2 {
		t.Fatalf("only %d logins", logins)
	}
}
