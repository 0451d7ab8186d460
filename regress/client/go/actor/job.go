package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"fencedb"
)

var errThrown = errors.New("thrown")

// job takes the steps of the verb job.
type job struct {
	*order
	ctx      context.Context // the work's
	owner    *fencedb.Owner
	steps    []string
	open     map[string]*sql.Tx // each connection's latest transaction, which may have ended
	returned chan struct{}
}

func (o *order) runJob() (any, error) {
	j := &job{order: o, steps: o.words[5:], open: map[string]*sql.Tx{},
		returned: make(chan struct{})}
	work := func(ctx context.Context, owner *fencedb.Owner) error {
		j.ctx, j.owner = ctx, owner
		return j.takeSteps()
	}
	key, tick, interval, result := o.words[1], o.words[2], milliseconds(o.words[3]), "skipped"
	options := append(wait(o.words[4]), fencedb.WithOnOvertaken(func(stored int64) {
		result = fmt.Sprint("overtaken:", stored)
	}))
	var ran bool
	var err error
	if tick == "-" {
		ran, err = session.OncePer(o.ctx, "scene", key, interval, work, options...)
	} else {
		options = append(options, fencedb.WithMinInterval(interval))
		ran, err = session.Once(o.ctx, "scene", key, number(tick), work, options...)
	}
	if close(j.returned); ran {
		result = "ran"
		_ = j.takeSteps()
	}
	return result, err
}

// takeSteps stops at the end of the job or of the owner's transaction.
func (j *job) takeSteps() error {
	for len(j.steps) > 0 {
		verb, connection, _ := strings.Cut(j.steps[0], ":")
		j.steps = j.steps[1:]
		switch verb {
		case "end", "]":
			return nil
		case "throw":
			return errThrown
		case "fail":
			return errors.New("failed")
		case "own[":
			j.own()
		default:
			j.take(verb, connection)
		}
	}
	return nil
}

func (j *job) own() {
	end := 0
	for j.steps[end] != "]" {
		end++
	}
	rest := j.steps[end+1:]
	_ = j.owner.Transact(j.ctx, func(tx *sql.Tx) error {
		j.open["o"] = tx
		return j.takeSteps()
	})
	j.steps = rest
}

func (j *job) insert(tx *sql.Tx) {
	_, _ = tx.Exec("INSERT INTO work VALUES ($1, $2, $3)", j.words[1], j.owner.Epoch(), j.words[2])
}

func (j *job) take(verb, connection string) {
	switch tx := j.open[connection]; verb {
	case "own-open":
		inserted := make(chan struct{})
		go j.owner.Transact(j.order.ctx, func(tx *sql.Tx) error {
			j.insert(tx)
			close(inserted)
			<-j.returned
			return errThrown
		})
		<-inserted
	case "begin":
		j.open[connection], _ = db.BeginTx(j.ctx, nil)
	case "commit":
		_ = tx.Commit()
	case "rollback":
		_ = tx.Rollback()
	case "assert":
		_ = j.owner.Assert(j.ctx, tx)
	case "finish":
		_ = j.owner.Finish(j.ctx, tx)
	case "insert":
		j.insert(tx)
	case "restart":
		_ = restart(tx)
	case "slow":
		fmt.Println(j.id, "paused")
		_ = slow(j.ctx, tx)
	case "pause":
		j.pause()
	default:
		_, _ = tx.Exec(map[string]string{"savepoint": "SAVEPOINT s", "undo": "ROLLBACK TO s",
			"spoil": "SELECT 1 / 0"}[verb])
	}
}
