package main

import (
	"errors"
	"fmt"
	"strings"
)

// wrapped puts the error of a write into two of the application, if the key asks for that.
func wrapped(key string, err error) error {
	if err == nil || !strings.HasPrefix(key, "wrapped") {
		return err
	}
	return fmt.Errorf("the write failed: %w", errors.Join(errors.New("so did its clean-up"), err))
}
