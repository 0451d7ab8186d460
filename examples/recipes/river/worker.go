// worker [CUSTOMER...]: queues a job for each customer, and runs River's jobs until it is stopped.
// A job stores one charge, however often River delivers it.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"fencedb"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

type Charge struct {
	Customer string `json:"customer"`
}

func (Charge) Kind() string { return "charge" }

type Worker struct {
	river.WorkerDefaults[Charge]
	pool    *pgxpool.Pool
	session *fencedb.Session
}

func (w *Worker) Work(ctx context.Context, job *river.Job[Charge]) error {
	err := w.charge(ctx, job)
	if err != nil {
		log.Printf("job %d failed: %v", job.ID, err)
	}
	return err // after a refusal too: nil would complete a job that has stored nothing
}

func (w *Worker) charge(ctx context.Context, job *river.Job[Charge]) error {
	// River's timeout ends ctx, and so the wait. An attempt that ignores it stops renewing then.
	owner, err := w.session.Acquire(ctx, "charges", strconv.FormatInt(job.ID, 10),
		fencedb.WithMaxHold(river.JobTimeoutDefault))
	if err != nil {
		return err
	}
	defer owner.Release()

	var done bool // by an attempt that River had given up on
	// FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
	err = w.pool.QueryRow(ctx, `
		WITH on_primary AS (SELECT EXISTS (SELECT FROM charge WHERE job_id = $1))
		SELECT * FROM on_primary FOR SHARE`, job.ID).Scan(&done)
	if err != nil || done {
		return err
	}
	time.Sleep(300 * time.Millisecond) // your slow work, which holds no connection

	store := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "INSERT INTO charge VALUES ($1, $2)", job.ID, job.Args.Customer)
		if err == nil {
			_, err = river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
		}
		return err
	}
	if os.Getenv("FENCE") == "off" {
		return pgx.BeginFunc(ctx, w.pool, func(tx pgx.Tx) error { return store(ctx, tx) })
	}
	return fencedb.Transact(ctx, owner, w.pool.Begin, store)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	pool, err := pgxpool.New(ctx, "pool_max_conns=4 connect_timeout=5") // one pool for all
	check(err)
	// Each job takes a key, so the session's calls may use the whole pool.
	session, err := fencedb.NewSession(ctx, stdlib.OpenDBFromPool(pool), fencedb.WithMaxConnections(4))
	check(err)
	defer session.Close()

	driver := riverpgxv5.New(pool)
	migrator, err := rivermigrate.New(driver, nil)
	check(err)
	turn, err := session.Acquire(ctx, "charges", "migration") // Two at once would fail.
	check(err)
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	turn.Release()
	check(err)

	workers := river.NewWorkers()
	river.AddWorker(workers, &Worker{pool: pool, session: session})
	client, err := river.NewClient(driver, &river.Config{Workers: workers,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 20}}})
	check(err)
	for _, customer := range os.Args[1:] {
		_, err = client.Insert(ctx, Charge{customer}, nil)
		check(err)
	}
	check(client.Start(ctx))
	log.Print("working")
	<-client.Stopped()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
