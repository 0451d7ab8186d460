package main

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"fencedb"
)

var (
	fleet     atomic.Pointer[fencedb.Fleet]
	shards    sync.Map // number as text: *fencedb.Shard
	hasFailed atomic.Bool
	stuck     = &order{resume: make(chan struct{})}
)

func init() { orders.Store("stuck", stuck) }

func insert(ctx context.Context, shard *fencedb.Shard, note string) error {
	return shard.Transact(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO work VALUES ($1, $2, $3)",
			fmt.Sprint(shard.Number()), shard.Epoch(), note)
		return err
	})
}

func shardWork(kind string) fencedb.ShardWork {
	if kind == "none" {
		return nil
	}
	return func(ctx context.Context, shard *fencedb.Shard) error {
		n := shard.Number()
		shards.Store(fmt.Sprint(n), shard)
		keep(fmt.Sprint(n), shard.Owner, nil)
		fmt.Println("gained", n, shard.Epoch())
		if kind == "return" {
			return nil
		} else if kind == "broken" || kind == "fail" && n == 0 && !hasFailed.Swap(true) {
			return errThrown
		}
		for kind == "write" && ctx.Err() == nil {
			if err := hangIfAsked(ctx, fmt.Sprint(n), shard.Owner, shard.Transact); err != nil {
				return err
			} else if err := insert(ctx, shard, os.Args[3]); err != nil {
				return err
			}
			select {
			case <-ctx.Done():
			case <-time.After(200 * time.Millisecond):
			}
		}
		<-ctx.Done()
		fmt.Println("stopping", n)
		if kind == "write" {
			if err := insert(ctx, shard, "drained"); err != nil {
				return err
			}
			fmt.Println("drained", n)
		} else if kind == "stuck" && n == 0 {
			<-stuck.resume
			fmt.Println("late", kindOf(insert(ctx, shard, "late")))
		}
		return nil
	}
}

func orNone(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

func (o *order) obeyInFleet() (any, error) {
	ctx, words := o.ctx, o.words
	switch words[0] {
	case "join":
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
		joined, err := session.Join(ctx, "scene", int(number(words[1])), shardWork(words[4]),
			fencedb.WithDrain(milliseconds(words[2])), fencedb.WithWarmup(milliseconds(words[3])))
		if err != nil {
			stop()
			return nil, err
		}
		fleet.Store(joined)
		go func() { joined.Wait(); stop() }()
	case "wait":
		fmt.Println(o.id, "waiting")
		return "", fleet.Load().Wait()
	case "leave":
		return "", fleet.Load().Leave()
	case "shards":
		list := strings.Trim(fmt.Sprint(fleet.Load().Shards()), "[]")
		return orNone(strings.ReplaceAll(list, " ", ",")), nil
	case "shard_of":
		return fencedb.ShardOf(words[1], int(number(words[2])))
	case "locate":
		label, err := session.Locate(ctx, "scene", int(number(words[1])), words[2])
		return orNone(label), err
	case "admit":
		var result any = "-"
		_, err := fleet.Load().Admit(words[1], func(shard *fencedb.Shard) error {
			if result = shard.Number(); len(words) > 2 {
				fmt.Println(o.id, "paused")
				<-o.resume
			}
			return insert(ctx, shard, words[1])
		})
		return result, err
	case "open":
		shard, _ := shards.Load(words[1])
		owner, err := shard.(*fencedb.Shard).Open(ctx, "actors", words[2])
		if kept, _ := owners.Load(words[2]); kept == owner {
			return owner.Epoch(), nil
		}
		return keep(words[2], owner, err)
	}
	return "", nil
}
