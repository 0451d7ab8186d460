// Release 0.8.0 added no name, so this relies on what it newly promised: an error has the server's
// hint, and a call that does not wait leaves no place in the line. It passes on that release. Never
// adapt it to a later one.
package api_test

import (
	"context"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"fencedb"
	"fencetests/drivers"
)

func TestWrittenFor080(t *testing.T) {
	url := os.Getenv("DATABASE_URL")
	if strings.HasPrefix(url, "sqlite:") {
		t.Skip("both promises are about PostgreSQL")
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	db := drivers.Open(url)
	defer db.Close()
	session, err := fencedb.NewSession(ctx, db)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	if _, err = db.Exec("SELECT fence.fence_acquire('scene', '0.8.0', 60000)"); err != nil {
		t.Fatal(err)
	}

	_, err = session.Acquire(ctx, "scene", "0.8.0", fencedb.WithWait(0))
	if !errors.Is(err, fencedb.ErrContended) {
		t.Fatal(err)
	}
	waiters := -1
	err = db.QueryRow("SELECT count(*) FROM fence.fence_candidates" +
		" WHERE key = '0.8.0' AND position > 0").Scan(&waiters)
	if waiters != 0 {
		t.Fatalf("got %d waiters and %v", waiters, err)
	}

	_, refusal := db.Exec("SELECT fence.fence_lock('scene', '0.8.0', wait_ms => 0)")
	// The errors of pgx and lib/pq have different types, but both have this field.
	hint := reflect.ValueOf(refusal).Elem().FieldByName("Hint").String()
	err = fencedb.FromDriver(refusal)
	if !errors.Is(err, fencedb.ErrContended) || hint == "" || !strings.Contains(err.Error(), hint) {
		t.Fatalf("got %v for the hint %q", err, hint)
	}
}
