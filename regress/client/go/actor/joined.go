package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
)

// several is what errors.Join returns, which Go 1.19 lacks.
type several struct{ list }

func (s several) Error() string { return fmt.Sprintf("%v; %v", s.list[0], s.list[1]) }

// list is a type apart, because the vet of Go 1.19 objects to this method on an error.
type list []error

func (l list) Unwrap() []error { return l }

// joining reports a failed connection as pgx does from 5.6 on: one error for each address that it
// has tried, joined and then wrapped. The first host is down.
type joining struct {
	driver driver.Driver
	url    string
}

func (j joining) Driver() driver.Driver { return j.driver }

func (j joining) Connect(context.Context) (driver.Conn, error) {
	conn, err := j.driver.Open(j.url)
	if err != nil {
		down := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		err = fmt.Errorf("failed to connect: %w", several{list{down, err}})
	}
	return conn, err
}

// wrapped puts the error of a write into two of the application, if the key asks for that.
func wrapped(key string, err error) error {
	if err == nil || !strings.HasPrefix(key, "wrapped") {
		return err
	}
	return fmt.Errorf("the write failed: %w", several{list{errors.New("so did its clean-up"), err}})
}
