// Applies a folder of migrations with goose or golang-migrate, as their commands do:
//
//	migrators goose|golang-migrate FOLDER URL
//
// The commands themselves would add the drivers of many other databases to go.mod.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/postgres"
	_ "github.com/golang-migrate/migrate/v4/source/file"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
)

func withGoose(folder, url string) error {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	return goose.RunContext(context.Background(), "up", db, folder)
}

func withGolangMigrate(folder, url string) error {
	migrator, err := migrate.New("file://"+folder, url)
	if err != nil {
		return err
	}
	defer migrator.Close()
	if err := migrator.Up(); !errors.Is(err, migrate.ErrNoChange) {
		return err
	}
	return nil
}

func main() {
	tools := map[string]func(folder, url string) error{
		"goose": withGoose, "golang-migrate": withGolangMigrate,
	}
	if len(os.Args) != 4 || tools[os.Args[1]] == nil {
		log.Fatal("usage: migrators goose|golang-migrate FOLDER URL")
	}
	if err := tools[os.Args[1]](os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}
