//go:build !only_pq

// These drivers take most of the time of a build.

package drivers

import (
	"database/sql"
	"os"

	_ "github.com/jackc/pgx/v4/stdlib"
	"github.com/mattn/go-sqlite3"
)

func init() {
	sql.Register("fenced_sqlite", &sqlite3.SQLiteDriver{Extensions: []string{os.Getenv("FENCE_EXTENSION")}})
}
