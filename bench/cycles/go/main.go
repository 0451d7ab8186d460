// Go's callers for the part `cycles`. Its arguments are a URL and the pool's limit.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"

	"fencedb"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var (
	ctx     = context.Background()
	db      = must(sql.Open("pgx", os.Args[1]))
	session = must(fencedb.NewSession(ctx, db, fencedb.WithLabel("cycler")))
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func insert(tx *sql.Tx) error {
	_, err := tx.Exec("INSERT INTO trip VALUES (1)")
	return err
}

func fenced(key string, writes bool) {
	owner := must(session.Acquire(ctx, "trips", key))
	if writes {
		must(0, owner.Transact(ctx, insert))
	}
	must(0, owner.Release())
}

func bare(key string, writes bool) {
	conn := must(db.Conn(ctx))
	defer conn.Close()
	must(conn.ExecContext(ctx, "SELECT pg_advisory_lock(hashtext($1))", key))
	if writes {
		tx := must(conn.BeginTx(ctx, nil))
		must(0, insert(tx))
		must(0, tx.Commit())
	}
	must(conn.ExecContext(ctx, "SELECT pg_advisory_unlock(hashtext($1))", key))
}

func main() {
	db.SetMaxIdleConns(100)
	db.SetMaxOpenConns(must(strconv.Atoi(os.Args[2])))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("ok") {
		words, cycle := strings.Fields(lines.Text()), fenced
		kind, work, cycles, keys := words[0], words[1], must(strconv.Atoi(words[2])), words[3:]
		if kind == "bare" {
			cycle = bare
		}
		var callers sync.WaitGroup
		for _, key := range keys {
			callers.Add(1)
			go func(key string) {
				defer callers.Done()
				for left := cycles; left > 0; left-- {
					cycle(key, work == "write")
				}
			}(key)
		}
		if kind != "background" {
			callers.Wait()
		}
	}
}
