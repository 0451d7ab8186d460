// Go's calls for the part `trips`. Its argument is a URL.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"time"

	"fencedb"
	_ "github.com/jackc/pgx/v5/stdlib"
)

const insert = "INSERT INTO trip VALUES ($1)"

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, db := context.Background(), must(sql.Open("pgx", os.Args[1]))
	session := must(fencedb.NewSession(ctx, db, fencedb.WithLease(time.Hour)))
	defer session.Close()
	var owner *fencedb.Owner
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("ok") {
		switch call := lines.Text(); call {
		case "acquire":
			owner = must(session.Acquire(ctx, "trips", fmt.Sprint(os.Getpid())))
		case "release":
			must(0, owner.Release())
		case "append":
			must(owner.Append(ctx, []byte("x")))
		case "read":
			must(0, owner.Read(ctx, 0, func(fencedb.Entry) error { return nil }))
		case "transaction":
			must(0, owner.Transact(ctx, func(tx *sql.Tx) error {
				_, err := tx.Exec(insert, 1)
				return err
			}))
		case "bare_statement":
			must(db.Exec(insert, 1))
		default:
			tx := must(db.Begin())
			if call == "asserted" {
				must(0, owner.Assert(ctx, tx))
			}
			must(tx.Exec(insert, 1))
			must(0, tx.Commit())
		}
	}
}
