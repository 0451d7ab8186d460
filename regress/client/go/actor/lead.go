package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"fencedb"
)

var hangs sync.Map // key: the *order that its work has yet to obey

type statements = func(context.Context, *sql.Tx) error

func (o *order) lead(key, how string) error {
	ctx, stop := signal.NotifyContext(o.ctx, syscall.SIGTERM)
	defer stop()
	work := func(ctx context.Context, owner *fencedb.Owner) (err error) {
		keep(key, owner, nil)
		fmt.Println("leading", key, owner.Epoch())
		for how == "quiet" && err == nil {
			err = owner.Sleep(ctx, time.Hour)
		}
		transact := func(ctx context.Context, work statements) error {
			return owner.Transact(ctx, func(tx *sql.Tx) error { return work(ctx, tx) })
		}
		for ; err == nil; time.Sleep(50 * time.Millisecond) {
			if err = hangIfAsked(ctx, key, owner, transact); err == nil {
				err = o.write(ctx, owner, os.Args[3], false)
			}
		}
		return err
	}
	var options []fencedb.Option
	if how == "retry" {
		options = append(options, fencedb.WithRetry())
	}
	for { // Lead returns after the order release
		if err := session.Lead(ctx, "scene", key, work, options...); !isRelease(err) {
			return err
		}
	}
}

func hangIfAsked(ctx context.Context, key string, owner *fencedb.Owner,
	transact func(context.Context, statements) error) error {
	asked, found := hangs.LoadAndDelete(key)
	if !found {
		return nil
	}
	o := asked.(*order)
	how := o.words[2]
	hang := func(ctx context.Context, tx *sql.Tx) error {
		fmt.Println(o.id, "paused")
		defer fmt.Println(o.id, "woke")
		switch how {
		case "statement":
			return slow(ctx, tx)
		case "until-loss":
			<-ctx.Done()
		default:
			<-o.resume
		}
		return nil
	}
	if how != "inside" && how != "statement" {
		return hang(ctx, nil)
	}
	return transact(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO work VALUES ($1, $2, 'hung')", key, owner.Epoch()); err != nil {
			return err
		}
		return hang(ctx, tx)
	})
}

func slow(ctx context.Context, tx *sql.Tx) error {
	query := "SELECT pg_sleep(600)"
	if strings.HasPrefix(os.Args[1], "sqlite:") {
		query = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"
	}
	_, err := tx.ExecContext(ctx, query)
	return err
}
