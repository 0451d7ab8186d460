// Go's callers, as bench/cycle_programs.py describes them. The argument is a URL.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"fencedb"
	_ "github.com/jackc/pgx/v5/stdlib"
)

const namespace = "cycles"

var (
	ctx     = context.Background()
	pool    = must(sql.Open("pgx", os.Args[1])) // of the advisory locks
	db      = must(sql.Open("pgx", os.Args[1]))
	session = must(fencedb.NewSession(ctx, db, fencedb.WithLabel("cycler"),
		fencedb.WithMaxConnections(9)))
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func require(holds bool) {
	if !holds {
		log.Fatal("a key was not held, or a read has a wrong result")
	}
}

type caller struct {
	kind, key string
	work      time.Duration
	owner     *fencedb.Owner
	steps     int64
}

func (c *caller) prepare() {
	if slices.Contains([]string{"lock", "cycle", "once", "background"}, c.kind) {
		return
	}
	switch c.owner = must(session.Acquire(ctx, namespace, c.key)); c.kind {
	case "read":
		must(c.owner.Append(ctx, []byte(c.key)))
	case "get":
		must(0, c.owner.Put(ctx, "name", []byte(c.key)))
	}
}

func (c *caller) lock() {
	conn, held := must(pool.Conn(ctx)), false
	defer conn.Close()
	must(conn.ExecContext(ctx, "SELECT pg_advisory_lock(hashtextextended($1, 0))", c.key))
	time.Sleep(c.work)
	must(0, conn.QueryRowContext(ctx, "SELECT pg_advisory_unlock(hashtextextended($1, 0))", c.key).
		Scan(&held))
	require(held)
}

func (c *caller) hold(_ context.Context, owner *fencedb.Owner) error {
	time.Sleep(c.work)
	return owner.Err()
}

func (c *caller) step() {
	switch c.steps++; c.kind {
	case "lock":
		c.lock()
	case "once":
		require(must(session.Once(ctx, namespace, c.key, c.steps, c.hold)))
	case "transaction":
		must(0, c.owner.Transact(ctx, func(tx *sql.Tx) error {
			_, err := tx.Exec("INSERT INTO written VALUES ($1)", c.key)
			return err
		}))
	case "append":
		must(c.owner.Append(ctx, []byte(c.key)))
	case "read":
		var found []string
		must(0, c.owner.Read(ctx, 0, func(entry fencedb.Entry) error {
			found = append(found, string(entry.Payload))
			return nil
		}))
		require(slices.Equal(found, []string{c.key}))
	case "put":
		must(0, c.owner.Put(ctx, "name", fmt.Append(nil, c.steps)))
	case "get":
		value, _, err := c.owner.Get(ctx, "name")
		require(string(must(value, err)) == c.key)
	default:
		owner := must(session.Acquire(ctx, namespace, c.key))
		must(0, c.hold(ctx, owner))
		must(0, owner.Release())
	}
}

func together(callers []*caller, do func(*caller)) {
	var running sync.WaitGroup
	for _, one := range callers {
		running.Go(func() { do(one) })
	}
	running.Wait()
}

func run(callers []*caller, length time.Duration) (answer []any) {
	together(callers, (*caller).prepare)
	began := time.Now()
	together(callers, func(c *caller) {
		for c.steps == 0 || time.Since(began) < length {
			c.step()
		}
	})
	answer = append(answer, time.Since(began).Seconds())
	together(callers, func(c *caller) {
		if c.owner != nil {
			must(0, c.owner.Release())
		}
	})
	for _, one := range callers {
		answer = append(answer, one.steps)
	}
	return answer
}

func ms(word string) time.Duration {
	return time.Duration(must(strconv.Atoi(word))) * time.Millisecond
}

func main() {
	pool.SetMaxOpenConns(10)
	pool.SetMaxIdleConns(10)
	db.SetMaxIdleConns(64) // Each caller's transaction has a connection of its own.
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		var callers []*caller
		for _, key := range words[3:] {
			callers = append(callers, &caller{kind: words[0], key: key, work: ms(words[2])})
		}
		if words[0] == "background" {
			go run(callers, 0)
			fmt.Println("ok")
		} else {
			fmt.Println(run(callers, ms(words[1]))...)
		}
	}
}
