package main

import (
	"errors"
	"fmt"
	"strings"
)

// several is what errors.Join returns, which Go 1.19 lacks.
type several struct{ list }

func (s several) Error() string { return fmt.Sprintf("%v; %v", s.list[0], s.list[1]) }

// list is a type apart, because the vet of Go 1.19 objects to this method on an error.
type list []error

func (l list) Unwrap() []error { return l }

// wrapped puts the error of a write into two of the application, if the key asks for that.
func wrapped(key string, err error) error {
	if err == nil || !strings.HasPrefix(key, "wrapped") {
		return err
	}
	return fmt.Errorf("the write failed: %w", several{list{errors.New("so did its clean-up"), err}})
}
