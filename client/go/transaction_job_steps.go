package fencedb // The steps that tell whether a job's transactions have committed.

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
)

// job is one call of Once. It collects the steps from which the database decides whether the run
// is done.
type job struct {
	tick sql.NullInt64
	last standing // the answer to the last poll
	own  sync.Map // the transactions of Transact that are open

	mu       sync.Mutex
	steps    map[string]*sql.Tx // with the application's transaction, if a step was taken in one
	explicit atomic.Bool        // only Finish may mark the run
}

// failed is the step of an attempt that has not asserted the key. It never counts.
const failed = "failed"

// theirs returns tx if it is the application's, and otherwise nil.
func (j *job) theirs(tx *sql.Tx) *sql.Tx {
	if _, own := j.own.Load(tx); own {
		return nil
	}
	return tx
}

// attempt calls assert, and notes a failure unless that takes a step. j and tx may be nil.
func (j *job) attempt(tx *sql.Tx, assert func() error) error {
	if j == nil {
		return assert()
	}
	fail := func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.steps[failed] = j.theirs(tx)
	}
	fail()
	err := assert()
	if err != nil {
		fail() // a concurrent step may have replaced the first note
	}
	return err
}

// step asserts the key in tx, and replaces the steps that it sent with the answer.
func (j *job) step(ctx context.Context, o *Owner, tx transaction) error {
	j.mu.Lock()
	sent, theirs := j.list(), j.theirs(tx.standard())
	j.mu.Unlock()
	answer, err := tx.text(ctx, "SELECT fence.fence_step($1, $2, $3, $4, $5)", o.with(sent)...)
	if err != nil {
		return err
	} else if ctx.Err() != nil { // the caller has given up, and may have made another attempt
		return ctx.Err()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if o.name.session.sqlite { // its step also replaces one that was taken while it waited
		sent = j.list()
	}
	for _, step := range strings.Fields(sent) {
		if !hasWord(answer, step) {
			delete(j.steps, step)
		}
	}
	for _, step := range strings.Fields(answer) {
		if !hasWord(sent, step) {
			j.steps[step] = theirs
		}
	}
	return nil
}

func hasWord(words, word string) bool { return strings.Contains(" "+words+" ", " "+word+" ") }

func (j *job) list() string {
	var steps []string
	for step := range j.steps {
		steps = append(steps, step)
	}
	return strings.Join(steps, " ")
}

// outcome returns the steps for fence_finish, and the application's transactions that may be open.
func (j *job) outcome() (steps string, open []*sql.Tx, explicit bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, tx := range j.steps {
		if tx != nil {
			open = append(open, tx)
		}
	}
	if j.explicit.Load() {
		return failed, open, true
	}
	return j.list(), open, false
}
