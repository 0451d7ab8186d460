// The Go client's actor; see ../../scenes/README.md.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"fencedb"
	"fencetests/drivers"
)

var (
	db      *sql.DB
	session *fencedb.Session
	owners  sync.Map // key: *fencedb.Owner
	orders  sync.Map // ID: *order
	kinds   = map[string]error{"refused": fencedb.ErrRefused, "contended": fencedb.ErrContended,
		"conflict": fencedb.ErrConflict, "setup": fencedb.ErrSetup, "cancelled": context.Canceled,
		"connection_lost": fencedb.ErrConnectionLost, "unknown_outcome": fencedb.ErrUnknownOutcome}
)

type order struct {
	id     string
	words  []string
	ctx    context.Context
	cancel func()
	resume chan struct{}
}

func number(word string) int64 {
	n, _ := strconv.ParseInt(word, 10, 64)
	return n
}

func milliseconds(word string) time.Duration { return time.Duration(number(word)) * time.Millisecond }

func wait(word string) []fencedb.Option {
	if word == "-" {
		return nil
	}
	return []fencedb.Option{fencedb.WithWait(milliseconds(word))}
}

func codeOf(err error) string {
	var refusal *fencedb.Error
	if errors.As(err, &refusal) && refusal.Code != "" {
		return refusal.Code
	}
	return "-"
}

func isRelease(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "the key was released")
}

func keep(key string, owner *fencedb.Owner, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	owners.Store(key, owner)
	go func() {
		<-owner.Context().Done()
		if !isRelease(owner.Err()) {
			fmt.Println("lost", key, codeOf(owner.Err()))
		}
	}()
	return owner.Epoch(), nil
}

func restart(tx *sql.Tx) error {
	_, err := tx.Exec("ROLLBACK")
	if err == nil {
		_, err = tx.Exec("BEGIN")
	}
	return err
}

func (o *order) pause() {
	fmt.Println(o.id, "paused")
	<-o.resume
}

func (o *order) script(tx *sql.Tx) error {
	for statement := range strings.SplitSeq(strings.Join(o.words[2:], " "), ";") {
		if strings.TrimSpace(statement) == "pause" {
			o.pause()
		} else {
			_, _ = tx.Exec(statement)
		}
	}
	return nil
}

func (o *order) write(ctx context.Context, owner *fencedb.Owner, note string, finish bool) error {
	work := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO work VALUES ($1, $2, $3)", o.words[1], owner.Epoch(), note)
		if err == nil && o.words[len(o.words)-1] == "pause" {
			o.pause()
		}
		if err == nil && o.words[len(o.words)-1] == "restart" {
			err = restart(tx)
		}
		if err == nil && finish {
			err = owner.Finish(ctx, tx)
		}
		return wrapped(o.words[1], err)
	}
	if shard, _ := shards.Load(o.words[1]); shard != nil {
		return shard.(*fencedb.Shard).Transact(ctx, work)
	}
	return owner.Transact(ctx, func(tx *sql.Tx) error { return work(ctx, tx) })
}

func (o *order) obey() (any, error) {
	ctx, words := o.ctx, append(o.words, "", "", "")
	key := words[1]
	kept, _ := owners.Load(key)
	owner, _ := kept.(*fencedb.Owner)
	switch words[0] {
	case "acquire":
		owner, err := session.Acquire(ctx, "scene", key,
			append(wait(words[2]), fencedb.WithMaxHold(milliseconds(words[3])))...)
		return keep(key, owner, err)
	case "claim":
		owner, err := session.Claim(ctx, "scene", key, number(words[2]))
		return keep(key, owner, err)
	case "hold":
		for i := int64(0); i < number(words[2]); i++ {
			owner, err := session.Acquire(ctx, "scene", fmt.Sprint(key, i))
			if _, err := keep(fmt.Sprint(key, i), owner, err); err != nil {
				return nil, err
			}
		}
	case "nested":
		owner, err := session.Acquire(ctx, "scene", key)
		if err == nil {
			defer owner.Release()
			_, err = session.Acquire(owner.Context(), "scene", key)
		}
		return "", err
	case "call":
		return call(ctx, key, words[2], o.words[3:])
	case "number":
		wait, _ := strconv.ParseFloat(words[2], 64)
		_, err := session.Acquire(ctx, "scene", key, fencedb.WithWait(time.Duration(wait)))
		return "", err
	case "term":
		return "", term(ctx, key, words[2], words[3])
	case "cancel":
		other, _ := orders.Load(key)
		other.(*order).cancel()
	case "go":
		other, _ := orders.Load(key)
		close(other.(*order).resume)
	case "append":
		return owner.Append(ctx, []byte(words[2]))
	case "read":
		var payloads []string
		err := owner.Read(ctx, number(words[2]), func(entry fencedb.Entry) error {
			if payloads = append(payloads, string(entry.Payload)); len(payloads) == 1 && words[3] == "pause" {
				o.pause()
			}
			return nil
		})
		if payloads == nil {
			return "-", err
		}
		return strings.Join(payloads, ","), err
	case "put":
		return "", owner.Put(ctx, words[2], []byte(strings.Trim(words[3], "'")))
	case "get":
		return shown(owner.Get(ctx, words[2]))
	case "trim":
		return owner.Trim(ctx, number(words[2]))
	case "snapshot":
		return o.snapshot(owner, words[2], number(words[3]), words[4])
	case "write":
		return "", o.write(ctx, owner, words[2], false)
	case "script":
		return "", owner.Transact(ctx, o.script)
	case "once":
		ran, err := session.Once(ctx, "scene", key, number(words[2]), func(ctx context.Context, owner *fencedb.Owner) error {
			return o.write(ctx, owner, words[2], true)
		}, wait(words[3])...)
		return map[bool]string{true: "ran", false: "skipped"}[ran], err
	case "job":
		return o.runJob()
	case "release":
		return "", owner.Release()
	case "progress":
		owner.Progress()
	case "rest":
		if words[2] == "-" {
			<-owner.Context().Done()
		} else if owner.Sleep(ctx, milliseconds(words[2])) == nil {
			return "-", nil
		}
		return "lost", nil
	case "hang":
		hangs.Store(key, o)
	case "lead":
		return "", o.lead(key, words[2])
	case "join", "wait", "leave", "shards", "shard_of", "locate", "admit", "open":
		return o.obeyInFleet()
	case "memory":
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		return memory.HeapAlloc, nil
	}
	return "", nil
}

func kindOf(err error) string {
	if err == nil {
		return "ok"
	}
	for name, value := range kinds {
		if errors.Is(err, value) {
			return name
		}
	}
	return "other"
}

func (o *order) answer() {
	if result, err := o.obey(); err == nil {
		fmt.Println(o.id, "ok", result)
	} else {
		fmt.Println(o.id, "error", kindOf(err), codeOf(err), strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

func main() {
	var err error
	options := []fencedb.SessionOption{
		fencedb.WithLease(milliseconds(os.Args[2])), fencedb.WithLabel(os.Args[3]),
		fencedb.WithMaxConnections(int(number(os.Getenv("MAX_CONNECTIONS"))))}
	if len(os.Args) > 4 { // late
		options = append(options, fencedb.WithLazyConnect())
	}
	if stall := os.Getenv("MAX_STALL_MS"); stall == "inf" {
		options = append(options, fencedb.WithMaxStall(math.MaxInt64))
	} else if stall != "" {
		options = append(options, fencedb.WithMaxStall(milliseconds(stall)))
	}
	if os.Getenv("EVENTS") != "" {
		options = append(options, fencedb.WithEventLogger(eventLogger()))
	}
	db = drivers.Open(os.Args[1])
	if session, err = fencedb.NewSession(context.Background(), db, options...); err != nil {
		log.Fatal(err)
	}
	defer session.Close()
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		o := &order{id: words[0], words: words[1:], resume: make(chan struct{})}
		o.ctx, o.cancel = context.WithCancel(context.Background())
		orders.Store(o.id, o)
		go o.answer()
	}
}
