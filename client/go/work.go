package fencedb

import "context"

// Work runs as the owner of a key. ctx ends when the key is lost, or when the caller's context
// ends. It has the caller's deadline.
type Work func(ctx context.Context, owner *Owner) error

// workContext returns a context that ends with outer or the ownership.
func (o *Owner) workContext(outer context.Context) (context.Context, func(cause error)) {
	ctx, cancel := withCancelCause(context.WithValue(outer, o.name, o))
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.stopWork = cancel; o.loss != nil {
		cancel(o.loss)
	}
	return ctx, cancel
}

// run calls work. If that succeeds, its context lives on until the release.
func (o *Owner) run(outer context.Context, work Work) error {
	ctx, _ := o.workContext(outer)
	return o.Explain(outer, o.orAbandon(func() error { return work(ctx, o) }))
}

// orAbandon ends the work's transactions if do fails or panics. It also keeps Release out of one
// that stays open, where it would let the writes of failed work commit.
func (o *Owner) orAbandon(do func() error) error {
	succeeded := false
	defer func() {
		if !succeeded {
			o.stopCalls()
			o.stopWork(nil)
			o.releaseIn(nil)
		}
	}()
	err := do()
	succeeded = err == nil
	return err
}
