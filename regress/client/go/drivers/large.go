//go:build !only_pq

// These drivers take most of the time of a build.

package drivers

import (
	"database/sql"
	"os"

	"fencetests/pgx"
	"github.com/mattn/go-sqlite3"
)

func init() {
	openPgx = pgx.Open
	sql.Register("fenced_sqlite", &sqlite3.SQLiteDriver{Extensions: []string{os.Getenv("FENCE_EXTENSION")}})
}
