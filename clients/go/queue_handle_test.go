package pulsemq

import (
	"context"
	"fmt"
	"io/fs"
	"reflect"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

func TestAWorkerOutlastsEveryWayInWhichAHandlerCanFail(t *testing.T) {
	for name, fail := range map[string]func() error{
		"panic":           func() error { panic("injected") },
		"exit":            func() error { runtime.Goexit(); return nil },
		"nil pointer":     func() error { return (*fs.PathError)(nil) },
		"wrapped pointer": func() error { return fmt.Errorf("open: %w", (*fs.PathError)(nil)) },
		"empty error":     func() error { return &fs.PathError{} },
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

// The runtime scans objects of up to 512 bytes with a faster method.
func TestAJobFitsInASmallAllocation(t *testing.T) {
	if size := reflect.TypeFor[QueueMessage]().Size(); size > 512 {
		t.Errorf("a QueueMessage has %d bytes, want at most 512", size)
	}
}
