//go:build !go1.20

package fencedb

import "context"

// A context has no cause before Go 1.20. Owner.Err returns it on every version.
func withCancelCause(parent context.Context) (context.Context, func(error)) {
	ctx, cancel := context.WithCancel(parent)
	return ctx, func(error) { cancel() }
}
