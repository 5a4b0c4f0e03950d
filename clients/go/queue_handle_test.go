package pulsemq

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

type fieldError struct{ text string }

func (e *fieldError) Error() string { return e.text }

func TestAWorkerOutlastsEveryWayInWhichAHandlerCanFail(t *testing.T) {
	for name, fail := range map[string]func() error{
		"panic":           func() error { panic("injected") },
		"exit":            func() error { runtime.Goexit(); return nil },
		"nil pointer":     func() error { return (*fieldError)(nil) },
		"Rejected(nil)":   func() error { return Rejected(nil) },
		"RetryAfter(nil)": func() error { return RetryAfter(0, nil) },
	} {
		inBubble(t, 1, func(b *bubble) {
			b.send(0, 2, 10)
			q := b.worker()
			var failed, finished atomic.Bool
			go q.Handle(b.Context(), func(_ context.Context, m *QueueMessage) error {
				if !failed.Swap(true) {
					return fail()
				}
				finished.CompareAndSwap(false, m.Offset == 1)
				return nil
			})
			time.Sleep(10 * time.Second)
			if leased := b.broker.Leased("g"); leased > 0 || !finished.Load() {
				b.Errorf("%s: %d jobs are still leased, and the next job has finished: %v", name, leased, finished.Load())
			}
			b.must(q.Close(within(b)))
		})
	}
}
