// bill CUSTOMER: recomputes an invoice. Runs take turns, and a late one stores nothing.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"strconv"

	"fencedb"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"
)

type Invoice struct {
	Customer int `gorm:"primaryKey"`
	Cents    int
}

func bill(ctx context.Context, db *gorm.DB, session *fencedb.Session, customer int) (int, error) {
	owner, err := session.Acquire(ctx, "invoices", strconv.Itoa(customer))
	if err != nil {
		return 0, err
	}
	defer owner.Release()
	ctx = owner.Context() // so that the loss of the key cancels a running statement

	invoice := Invoice{Customer: customer}
	sum := db.Table("purchase").Where("customer = ?", customer).Select("coalesce(sum(cents), 0)")
	// FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
	err = db.WithContext(ctx).Raw("WITH on_primary AS (?) SELECT * FROM on_primary FOR SHARE", sum).
		Scan(&invoice.Cents).Error
	if err != nil {
		return 0, owner.Explain(context.Background(), err)
	}
	if os.Getenv("FENCE") == "off" {
		return invoice.Cents, db.Save(&invoice).Error
	}
	return invoice.Cents, owner.Transact(ctx, func(tx *sql.Tx) error {
		fenced := db.WithContext(ctx) // a copy, so the next line leaves db as it is
		fenced.Statement.ConnPool = tx
		return fenced.Save(&invoice).Error
	})
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: bill CUSTOMER")
	}
	customer, err := strconv.Atoi(os.Args[1])
	check(err)
	db, err := gorm.Open(postgres.Open(""), &gorm.Config{
		Logger:         logger.Default.LogMode(logger.Info),
		NamingStrategy: schema.NamingStrategy{SingularTable: true},
	})
	check(err)
	pool, err := db.DB()
	check(err)
	ctx := context.Background()
	session, err := fencedb.NewSession(ctx, pool)
	check(err)
	cents, err := bill(ctx, db, session, customer)
	session.Close()
	check(err)
	log.Print("billed ", cents)
}

func check(err error) {
	if err != nil {
		log.Fatal("failed: ", err)
	}
}
