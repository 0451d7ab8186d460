package api

import (
	"context"
	"fmt"
	"testing"
	"time"

	"fencedb"
)

func TestAnIntervalWithoutAUnitIsLogged(t *testing.T) {
	lines := make(chan string, 100)
	s := open(t, fencedb.WithLogger(func(format string, values ...any) {
		lines <- fmt.Sprintf(format, values...)
	}))
	work := func(context.Context, *fencedb.Owner) error { return nil }
	for interval, logs := range map[time.Duration]bool{22: true, 79200: true, 79200000: true,
		500 * time.Millisecond: false, 22 * time.Hour: false, time.Hour / 7: false} {
		ran, err := s.OncePer(ctx, "scene", fmt.Sprint(s.key, interval), interval, work)
		s.equal([]any{interval, ran, err, len(lines) == 1}, []any{interval, true, nil, logs})
		if logs {
			s.says(fmt.Errorf("%s", <-lines), "is in nanoseconds, so it is only "+interval.String())
		}
	}
}
