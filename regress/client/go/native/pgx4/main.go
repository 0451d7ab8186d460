// Runs one job through fencedb.Transact on pgx 4, and prints what Once returns.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	"fencedb"
	"github.com/jackc/pgx/v4"
	_ "github.com/jackc/pgx/v4/stdlib"
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("pgx", os.Args[1])
	check(err)
	conn, err := pgx.Connect(ctx, os.Args[1])
	check(err)
	session, err := fencedb.NewSession(ctx, db)
	check(err)
	defer session.Close()
	store := func(ctx context.Context, owner *fencedb.Owner) error {
		return fencedb.Transact(ctx, owner, conn.Begin,
			func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "INSERT INTO work(key) VALUES ('k')")
				return err
			})
	}
	check(session.Lead(ctx, "scene", "k", store))
	fmt.Println(session.Once(ctx, "scene", "k", 1, store))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
