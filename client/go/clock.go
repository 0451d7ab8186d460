package fencedb // Which clocks are read.

import "time"

// instant is a moment on two clocks, because Go's monotonic one stops while the machine sleeps.
type instant struct {
	awake time.Time
	total time.Duration
}

// clockWithSleep is a variable so that a test can let the machine sleep.
var clockWithSleep = systemClockWithSleep

func now() instant { return instant{time.Now(), clockWithSleep()} }

func (i instant) elapsed() time.Duration {
	return max(time.Since(i.awake), clockWithSleep()-i.total)
}
