//go:build linux

package uring

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Linux counts a wait in the ring as iowait. The test takes the ring away, so that any enter fails.
func TestIdleDriverStaysOutOfTheRing(t *testing.T) {
	b := newBench(t)
	b.submit(b.write(0, 1))
	if err := b.Park(0); err != nil || !b.polling {
		t.Fatalf("a Park with a pending write must poll the waker in the ring: %v", err)
	}
	b.reap(1)
	fd := b.kernel.fd
	b.kernel.fd = -1
	defer func() { b.kernel.fd = fd }()
	out := make([]*core.DiskOp, 1)
	sleep := func(timeout int64, kick bool) {
		b.waker.PrepareToPark()
		if kick {
			b.waker.Kick()
		}
		err := b.Park(timeout)
		b.waker.Unpark()
		if b.Reap(out); err != nil || b.Flush() != nil {
			t.Fatalf("an idle sleep with timeout %d entered the ring: %v, %v", timeout, err, b.Flush())
		}
	}
	if n := testing.AllocsPerRun(3, func() {
		sleep(1000, false)
		sleep(2*longWaitNanos, true)
		sleep(-1, true)
	}); n != 0 {
		t.Errorf("idle sleeps made %v allocations, want none", n)
	}
}

// A wakeup of an idle driver also triggers the poll that an earlier Park left in the ring. The next Park with a pending
// operation must still notice a wakeup.
func TestWakerWorksInTheRingAfterAnIdleSleep(t *testing.T) {
	b := newBench(t)
	b.inKernel++ // an operation that never completes
	if err := b.Park(0); err != nil {
		t.Fatal(err)
	}
	for _, pending := range []int{0, 1, 1, 0, 0, 1, 1, 1} {
		b.inKernel = pending
		b.waker.PrepareToPark()
		go b.waker.Kick()
		if err := b.Park(-1); err != nil { // hangs if the wakeup is lost
			t.Fatal(err)
		}
		b.waker.Unpark()
		b.Reap(nil)
	}
}
