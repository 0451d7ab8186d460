package main

import (
	"database/sql"
	"errors"
	"fmt"

	"fencedb"
)

func shown(value []byte, found bool, err error) (string, error) {
	if !found {
		return "-", err
	} else if len(value) == 0 {
		return "''", err
	}
	return string(value), err
}

func (o *order) snapshot(owner *fencedb.Owner, text string, through int64, end string) (answer string, err error) {
	err = owner.Transact(o.ctx, func(tx *sql.Tx) error {
		if err := owner.PutTx(o.ctx, tx, "snapshot", []byte(text)); err != nil {
			return err
		}
		removed, err := owner.TrimTx(o.ctx, tx, through)
		if err != nil {
			return err
		}
		value, err := shown(owner.GetTx(o.ctx, tx, "snapshot"))
		if answer = fmt.Sprint(removed, ",", value); end == "fail" {
			return errors.New("thrown")
		} else if end == "pause" {
			o.pause()
		}
		return err
	})
	return answer, err
}
