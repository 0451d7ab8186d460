// Package drivers opens a database for the Go tests, as docs/guide/go.md says to.
package drivers

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"os"
	"strconv"
	"strings"

	_ "github.com/lib/pq"
)

// Before is called for each new connection, as in a program that fetches a token.
type Before = func(context.Context) error

// openPgx returns the URL for the driver pgx, and a database if GO_DRIVER is pgxpool.
var openPgx func(url string, before Before) (string, *sql.DB, error)

// Open takes sqlite:PATH or a PostgreSQL URL with a query. The variable GO_DRIVER is pgx, pgxpool
// or pq, MOST_CONNECTIONS limits the pool, and BUSY_MS is SQLite's busy timeout. Connecting fails
// while the file CONNECT_FAILS exists.
func Open(url string) *sql.DB {
	flag := os.Getenv("CONNECT_FAILS")
	if flag == "" {
		return OpenAfter(url, nil)
	}
	return OpenAfter(url, func(context.Context) error {
		if _, err := os.Stat(flag); err == nil {
			return errors.New("thrown")
		}
		return nil
	})
}

// OpenAfter is Open with a Before, which may be nil.
func OpenAfter(url string, before Before) *sql.DB {
	db, err := open(url, before)
	if err != nil {
		panic(err)
	}
	if most, _ := strconv.Atoi(os.Getenv("MOST_CONNECTIONS")); os.Getenv("GO_DRIVER") != "pgxpool" {
		db.SetMaxOpenConns(most)
	}
	return db
}

func open(url string, before Before) (*sql.DB, error) {
	if path := strings.TrimPrefix(url, "sqlite:"); path != url {
		busy := os.Getenv("BUSY_MS")
		if busy == "" {
			busy = "20000"
		}
		return openWith("fenced_sqlite", path+"?_txlock=immediate&_busy_timeout="+busy, before)
	}
	if os.Getenv("GO_DRIVER") == "pq" {
		return openWith("postgres", url+"&binary_parameters=yes&sslmode=disable", before)
	}
	url, db, err := openPgx(url, before)
	if db != nil || err != nil {
		return db, err
	}
	return openWith("pgx", url, before)
}

func openWith(name, source string, before Before) (*sql.DB, error) {
	db, err := sql.Open(name, source)
	if err != nil || before == nil {
		return db, err
	}
	defer db.Close()
	return sql.OpenDB(connector{db.Driver(), source, before}), nil
}

type connector struct {
	of     driver.Driver
	source string
	before Before
}

func (c connector) Driver() driver.Driver { return c.of }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	if err := c.before(ctx); err != nil {
		return nil, err
	}
	return c.of.Open(c.source)
}
