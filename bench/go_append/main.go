// An append through fencedb vs the same call through the bare driver, in alternating rounds:
//
//	go_append sqlite:FILE|postgresql://... ROUNDS CALLS PAYLOAD_BYTES [deadline]
//
// It prints {"client": [...], "bare": [...]}: the microseconds per call of each round. Commits are
// not flushed, which would hide the client's share. With the last word, the bare call has a
// deadline too, for which database/sql and pgx each start a goroutine. FENCE_EXTENSION names the
// SQLite extension.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"fencedb"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/mattn/go-sqlite3"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, url := context.Background(), os.Args[1]
	rounds, calls := must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3]))
	payload := make([]byte, must(strconv.Atoi(os.Args[4])))
	query := "SELECT fenced_append($1, $2, $3, $4, $5, $6)"
	var db *sql.DB
	if path := strings.TrimPrefix(url, "sqlite:"); path != url {
		sql.Register("fenced", &sqlite3.SQLiteDriver{Extensions: []string{os.Getenv("FENCE_EXTENSION")}})
		db = must(sql.Open("fenced", path+"?_journal_mode=WAL&_synchronous=OFF"))
		must(db.Exec("SELECT fence_install()"))
	} else {
		db = must(sql.Open("pgx", url+"&synchronous_commit=off"))
		query = strings.Replace(query, "fenced", "fence.fenced", 1)
	}
	namespace := "go" + strings.Join(os.Args[5:], "") // each run begins its logs
	session := must(fencedb.NewSession(ctx, db))
	defer session.Close()

	times := map[string][]float64{}
	// On SQLite, the key that sorts first costs some percent more, so each side gets it half the time.
	for _, keys := range [][2]string{{"a", "b"}, {"d", "c"}} {
		owner, other := must(session.Acquire(ctx, namespace, keys[0])), must(session.Acquire(ctx, namespace, keys[1]))
		idx := int64(0)
		work := map[string]func(){
			"client": func() { must(owner.Append(ctx, payload)) },
			"bare": func() {
				ctx := ctx
				if len(os.Args) > 5 {
					limited, cancel := context.WithTimeout(ctx, 10*time.Second)
					defer cancel()
					ctx = limited
				}
				must(0, db.QueryRowContext(ctx, query, namespace, keys[1], other.Epoch(), other.Writer(), idx+1, payload).Scan(&idx))
			}}
		for round := 0; round < rounds; round++ {
			name := []string{"client", "bare", "bare", "client"}[round%4]
			begin := time.Now()
			for i := 0; i < calls; i++ {
				work[name]()
			}
			times[name] = append(times[name], time.Since(begin).Seconds()*1e6/float64(calls))
		}
	}
	must(0, json.NewEncoder(os.Stdout).Encode(times))
}
