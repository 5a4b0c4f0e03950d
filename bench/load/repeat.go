package load

import (
	"context"
	"time"
)

// Repeat calls do with the numbers from 0 to count-1, rate times per second, until ctx is done. A late
// call doesn't move the schedule of the following ones.
func Repeat(ctx context.Context, rate, count int, do func(number int)) error {
	t, err := newTimer()
	if err != nil {
		return err
	}
	defer t.close()
	start := time.Now()
	for number := 0; number < count && ctx.Err() == nil; number++ {
		if wait := time.Duration(number)*time.Second/time.Duration(rate) - time.Since(start); wait > 0 {
			if err := t.sleep(wait); err != nil {
				return err
			}
		}
		do(number)
	}
	return context.Cause(ctx)
}
