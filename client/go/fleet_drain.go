package fencedb // What a stopping shard may still do, and its release.

import "context"

// drain releases the shard after its stop, and keeps its number from new work until the old work
// has ended.
func (sh *Shard) drain() {
	f := sh.fleet
	defer f.running.Done()
	<-sh.stopping.Done()
	limit := f.drain
	if sh.Err() == errStalled {
		// A quarter of its lease is left, within which it is to be taken again, after a poll.
		limit = min(limit, f.session.lease/8)
	}
	f.mu.Lock() // no admission is added after this
	drained, finish := context.WithTimeout(context.Background(), limit)
	f.mu.Unlock()
	go func() {
		sh.users.Wait()
		finish()
	}()
	await(sh.ctx, drained.Done())
	late := drained.Err() != nil && sh.busy.Load() > 0 // before the refusals end them
	if sh.end(errReleased); sh.Err() == errStalled {
		f.leaveIfStuck(sh)
	}
	sh.openedMu.Lock()
	sh.opened = nil
	sh.openedMu.Unlock()
	f.release(sh)
	if <-drained.Done(); late || sh.busy.Load() > 0 {
		f.session.log(sh.about(warning("drain-expired")),
			"fencedb: the work or an admission of %v did not end within its drain", sh)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.held, sh.number)
}

// release releases a shard that has ended.
func (f *Fleet) release(shard *Shard) {
	if f.ctx.Err() != nil {
		<-f.resigned
	}
	f.releasing.Lock()
	defer f.releasing.Unlock()
	if f.silent.Load() {
		go shard.release(false)
	} else {
		f.releaseKey(shard.Owner)
	}
}

var errStopped = failure(nil, "the shard's stop has cancelled a statement;"+
	" pass it the owner's Context(), which lasts while the shard drains")

// pastStop returns a context that ends as ctx does, except by the stop of the owner's shard. After
// the stop, a cancellation cannot be told from it, so only the deadline is left.
func (o *Owner) pastStop(ctx context.Context) (context.Context, context.CancelFunc) {
	sh := o.shard
	if sh == nil || ctx.Value(sh) == nil || ctx.Err() != nil && sh.stopping.Err() == nil {
		return ctx, func() {}
	}
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		if await(lasting, ctx.Done()) && ctx.Err() == context.Canceled && sh.stopping.Err() == nil {
			cancel()
		}
	}()
	deadline, limited := ctx.Deadline()
	if inherited, _ := sh.stopping.Deadline(); !limited || deadline.Equal(inherited) {
		return lasting, cancel // the deadline of Join's context is a stop too
	}
	timed, stopTimer := context.WithDeadline(lasting, deadline)
	return timed, func() { stopTimer(); cancel() }
}
