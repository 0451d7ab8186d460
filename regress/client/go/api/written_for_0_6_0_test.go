// With its namesake in ../native, uses all that 0.6.0 added, and passes on that release. Never
// adapt it to a later one.
package api_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

type logOf060 struct{ sync.Map }

func (l *logOf060) Info(_ string, fields ...any) { l.add("info", fields) }
func (l *logOf060) Warn(_ string, fields ...any) { l.add("warn", fields) }

func (l *logOf060) add(level string, fields []any) {
	named := map[any]any{}
	for i := 0; i < len(fields); i += 2 {
		named[fields[i]] = fields[i+1]
	}
	l.LoadOrStore(fmt.Sprint(level, " ", named["event"]),
		[4]any{named["label"], named["namespace"], named["key"], named["epoch"]})
}

func TestWrittenFor060(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	db, log := drivers.Open(os.Getenv("DATABASE_URL")), &logOf060{}
	defer db.Close()
	session, err := fencedb.NewSession(ctx, db, fencedb.WithLease(time.Minute),
		fencedb.WithLabel("first"), fencedb.WithEventLogger(fencedb.EventLogger(log)))
	if err != nil {
		t.Fatal(err)
	}
	terms := 0
	err = session.Lead(ctx, "scene", "0.6.0", func(context.Context, *fencedb.Owner) error {
		if terms++; terms == 1 {
			return errors.New("the first term fails")
		}
		return nil
	}, fencedb.WithRetry())
	if session.Close(); err != nil || terms != 2 {
		t.Fatalf("got %v after %d terms", err, terms)
	}
	for _, event := range []string{"info acquired", "warn work-failed", "info released"} {
		if fields, _ := log.Load(event); fields != [4]any{"first", "scene", "0.6.0", int64(1)} {
			t.Errorf("%s has %v", event, fields)
		}
	}
}
