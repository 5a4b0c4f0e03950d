package pulsemq

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// delayedTask asks for a second step after a delay.
type delayedTask struct {
	taskState
	delay time.Duration
	steps atomic.Int32
}

func (d *delayedTask) step(now time.Time) time.Time {
	if d.steps.Add(1) > 1 {
		return time.Time{}
	}
	return now.Add(d.delay)
}

func TestStepOnTheCallersGoroutineKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler()
		expect := func(d *delayedTask, want int32) {
			t.Helper()
			if got := d.steps.Load(); got != want {
				t.Errorf("the task with a delay of %v ran %d times, want %d", d.delay, got, want)
			}
		}
		for range 2 { // the second round finds a timer that has fired
			tasks := []*delayedTask{{delay: time.Second}, {delay: 2 * time.Second}, {delay: 3 * time.Second}}
			synctest.Wait()
			for _, i := range []int{1, 0, 2} {
				s.stepNow(tasks[i])
			}
			for _, task := range tasks {
				expect(task, 1)
				time.Sleep(time.Second)
				synctest.Wait()
				expect(task, 2)
			}
		}
		s.end()
		late := &delayedTask{}
		s.stepNow(late)
		expect(late, 0)
	})
}
