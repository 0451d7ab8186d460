//go:build go1.20

package api

import (
	"context"

	"fencedb"
)

func cause(owner *fencedb.Owner) error { return context.Cause(owner.Context()) }
