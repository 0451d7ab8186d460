package fencedb // Which clocks are read.

import (
	"context"
	"time"
)

// instant is a moment on two clocks, because Go's monotonic one stops while the machine sleeps.
type instant struct {
	awake time.Time
	total time.Duration
}

// clockWithSleep is a variable so that a test can let the machine sleep.
var clockWithSleep = systemClockWithSleep

func now() instant { return instant{time.Now(), clockWithSleep()} }

func (i instant) elapsed() time.Duration {
	return longer(time.Since(i.awake), clockWithSleep()-i.total)
}

// sleep returns false if ctx ended first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
