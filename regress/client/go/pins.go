//go:build pins

// Package fencetests keeps the libraries of examples/recipes in go.mod, with which tests build them.
package fencetests

import (
	_ "github.com/riverqueue/river"
	_ "github.com/riverqueue/river/riverdriver/riverpgxv5"
	_ "github.com/riverqueue/river/rivermigrate"
	_ "gorm.io/driver/postgres"
	_ "gorm.io/gorm"
)
