// Package drivers opens a database for the Go tests, as docs/guide/go.md says to.
package drivers

import (
	"database/sql"
	"os"
	"strings"

	_ "github.com/lib/pq"
)

// Open takes sqlite:PATH or a PostgreSQL URL with a query. The variable GO_DRIVER is pgx or pq.
func Open(url string) *sql.DB {
	driver := "pgx"
	if path := strings.TrimPrefix(url, "sqlite:"); path != url {
		driver, url = "fenced_sqlite", path+"?_txlock=immediate"
	} else if os.Getenv("GO_DRIVER") == "pq" {
		driver, url = "postgres", url+"&binary_parameters=yes&sslmode=disable"
	} else {
		url += "&statement_cache_mode=describe"
	}
	db, err := sql.Open(driver, url)
	if err != nil {
		panic(err)
	}
	return db
}
