// Package drivers opens a database for the Go tests, as docs/guide/go.md says to.
package drivers

import (
	"database/sql"
	"os"
	"strconv"
	"strings"

	_ "github.com/lib/pq"
)

var openPgx func(url string) (*sql.DB, error)

// Open takes sqlite:PATH or a PostgreSQL URL with a query. The variable GO_DRIVER is pgx, pgxpool
// or pq, MOST_CONNECTIONS limits the pool, and BUSY_MS is SQLite's busy timeout.
func Open(url string) *sql.DB {
	db, err := open(url)
	if err != nil {
		panic(err)
	}
	if most, _ := strconv.Atoi(os.Getenv("MOST_CONNECTIONS")); os.Getenv("GO_DRIVER") != "pgxpool" {
		db.SetMaxOpenConns(most)
	}
	return db
}

func open(url string) (*sql.DB, error) {
	if path := strings.TrimPrefix(url, "sqlite:"); path != url {
		busy := os.Getenv("BUSY_MS")
		if busy == "" {
			busy = "20000"
		}
		return sql.Open("fenced_sqlite", path+"?_txlock=immediate&_busy_timeout="+busy)
	}
	if os.Getenv("GO_DRIVER") == "pq" {
		return sql.Open("postgres", url+"&binary_parameters=yes&sslmode=disable")
	}
	return openPgx(url)
}
