package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

type Wallet struct{ ID, Cents int }

func (Wallet) TableName() string { return "wallet" }

func main() {
	db, err := gorm.Open(postgres.Open(""), &gorm.Config{Logger: logger.Discard})
	lines := bufio.NewScanner(os.Stdin)
	for err == nil && lines.Scan() {
		err = db.Transaction(func(tx *gorm.DB) error {
			var earlier, wallet Wallet
			first := tx.First(&earlier, 7)
			fmt.Println("read")
			lines.Scan()
			lock := tx.Exec("SELECT fence.fence_lock('wallets', 7)")
			second := tx.First(&wallet, 7)
			wallet.Cents++
			return errors.Join(first.Error, lock.Error, second.Error, tx.Save(&wallet).Error)
		})
		if err == nil {
			fmt.Println("committed")
		}
	}
	if err != nil {
		panic(err)
	}
}
