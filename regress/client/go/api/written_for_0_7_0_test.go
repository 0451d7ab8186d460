// Release 0.7.0 added no name, so this relies on what it newly promised: a skip is logged, and a
// logger may panic. It passes on that release. Never adapt it to a later one.
package api_test

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

type logOf070 struct{ skips sync.Map }

func (l *logOf070) Warn(string, ...any) {}

func (l *logOf070) Info(_ string, fields ...any) {
	named := map[any]any{}
	for i := 0; i < len(fields); i += 2 {
		named[fields[i]] = fields[i+1]
	}
	if named["event"] == "skipped" {
		l.skips.Store(named["key"], named["namespace"])
		panic("the logger fails")
	}
}

func TestWrittenFor070(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	db, log := drivers.Open(os.Getenv("DATABASE_URL")), &logOf070{}
	defer db.Close()
	session, err := fencedb.NewSession(ctx, db, fencedb.WithLease(time.Minute),
		fencedb.WithEventLogger(log))
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	job := func(context.Context, *fencedb.Owner) error { return nil }
	for _, due := range []bool{true, false} {
		ran, err := session.Once(ctx, "scene", "0.7.0", 7, job)
		namespace, _ := log.skips.Load("0.7.0")
		if err != nil || ran != due || (namespace == "scene") == due {
			t.Fatalf("due %v: got %v and %v, and logged a skip in %v", due, ran, err, namespace)
		}
	}
}
