package disktest

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// A Park call without a timeout returns when another thread calls Waker.Kick.
func testWaker(f *fixture) {
	for range 20 {
		kicked := make(chan struct{})
		f.Waker.PrepareToPark()
		go func() {
			f.Waker.Kick()
			close(kicked)
		}()
		for parked := true; parked; {
			f.park(-1) // hangs when the kick is lost
			select {
			case <-kicked:
				parked = false
			default: // Park may return early
			}
		}
		f.Waker.Unpark()
	}
}

func testParkTimeout(f *fixture) {
	const timeout = 5 * time.Millisecond
	start := time.Now()
	f.Waker.PrepareToPark()
	for time.Since(start) < timeout {
		f.park(timeout)
	}
	f.Waker.Unpark()
	f.Waker.PrepareToPark()
	f.park(0)
	f.Waker.Unpark()
}

// A Park call without a timeout returns when an operation completes, even without Waker.Kick.
func testParkCompletion(f *fixture) {
	file := f.create("a")
	for i := range 20 {
		f.submit(write(file, int64(i*page), filled(page, 1)), sync(file),
			named(core.DiskSyncDir, "."))
		for f.Driver.Pending() > 0 {
			n := f.Driver.Reap(f.out[:])
			for _, op := range f.out[:n] {
				if op.Err != nil {
					f.Fatal(op.Err)
				}
			}
			if n == 0 {
				f.Waker.PrepareToPark()
				f.park(-1)
				f.Waker.Unpark()
			}
		}
	}
}
