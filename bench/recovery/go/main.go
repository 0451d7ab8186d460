// The manual's leader and fleet. KIND is leader, quiet or fleet; ../turns.py has the protocol.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"fencedb"
	_ "github.com/jackc/pgx/v5/stdlib"
)

var (
	name, kind, label = os.Args[1], os.Args[2], os.Args[3]
	pauses            = make(chan string, 1)
	resume            = make(chan struct{})
)

type body = func(context.Context, *sql.Tx) error

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func readOrders() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "go" {
			close(resume)
		} else {
			pauses <- lines.Text()
		}
	}
	os.Exit(0)
}

func takeTurn(transact func(body) error, shard int, term float64) error {
	place := ""
	select {
	case place = <-pauses:
		defer fmt.Println("resumed")
	default:
	}
	pause := func(here string) {
		if here == place {
			fmt.Println("paused", shard)
			<-resume
		}
	}
	pause("between")
	return transact(func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "SELECT "+name+"($1, $2, $3)", shard, term, label); err != nil {
			return err
		}
		pause("inside")
		return nil
	})
}

// eachSecond calls turn until it fails or ctx ends.
func eachSecond(ctx context.Context, turn func(term float64) error) error {
	term := float64(time.Now().UnixMicro()) / 1e6
	for {
		if err := turn(term); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

func lead(ctx context.Context, leader *fencedb.Owner) error {
	written := false
	return eachSecond(ctx, func(term float64) error {
		if written && kind == "quiet" {
			leader.Progress()
			return nil
		}
		written = true
		return takeTurn(func(write body) error {
			return leader.Transact(ctx, func(tx *sql.Tx) error { return write(ctx, tx) })
		}, 0, term)
	})
}

func work(ctx context.Context, shard *fencedb.Shard) error {
	return eachSecond(ctx, func(term float64) error {
		return takeTurn(func(write body) error { return shard.Transact(ctx, write) }, shard.Number(), term)
	})
}

func main() {
	lease, shards := must(time.ParseDuration(os.Args[4]+"s")), must(strconv.Atoi(os.Args[5]))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go readOrders()
	fmt.Println("ready")
	session := must(fencedb.NewSession(ctx, must(sql.Open("pgx", "")), fencedb.WithLease(lease),
		fencedb.WithMaxStall(lease), fencedb.WithLabel(label), fencedb.WithLazyConnect()))
	defer session.Close()
	if kind == "fleet" {
		must(0, must(session.Join(ctx, name, shards, work, fencedb.WithWarmup(lease/3))).Wait())
	} else {
		must(0, session.Lead(ctx, name, "0", lead))
	}
}
