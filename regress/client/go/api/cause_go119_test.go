//go:build !go1.20

package api

import "fencedb"

func cause(owner *fencedb.Owner) error { return owner.Err() }
