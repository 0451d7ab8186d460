package main // The orders of ../../scenes/test_comparison.py.

import (
	"context"
	"errors"
	"fmt"

	"fencedb"
)

func call(ctx context.Context, key, limit string, calls []string) (answer any, err error) {
	options, inner := wait(limit), calls[1:]
	if len(inner) > 0 {
		options = nil
	}
	answer = "skipped"
	work := func(ctx context.Context, owner *fencedb.Owner) (err error) {
		if answer = owner.Epoch(); len(inner) > 0 {
			answer, err = call(ctx, key, limit, inner)
		}
		return err
	}
	if calls[0] == "once" {
		_, err = session.Once(ctx, "scene", key, 1, work, options...)
		return answer, err
	}
	owner, err := session.Acquire(ctx, "scene", key, options...)
	if err == nil {
		defer owner.Release()
		err = work(owner.Context(), owner)
	}
	return answer, err
}

func term(ctx context.Context, key, how, end string) error {
	var options []fencedb.Option
	if how == "retry" {
		options = append(options, fencedb.WithRetry())
	}
	return session.Lead(ctx, "scene", key, func(ctx context.Context, owner *fencedb.Owner) error {
		fmt.Println("leading", key, owner.Epoch())
		if owner.Epoch() > 1 || end == "stay" {
			<-ctx.Done()
		} else if end == "throw" {
			return errors.New("thrown")
		}
		return nil
	}, options...)
}
