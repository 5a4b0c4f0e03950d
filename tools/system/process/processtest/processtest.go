// Package processtest is the kit for tests that run real PulseMQ programs. It starts brokers and
// clusters, runs pulsectl, calls the HTTP API and reads metrics:
//
//	c := processtest.StartCluster(t, 3)
//	c.Ctl.Run("topic create orders --partitions 6")
//	c.Nodes[2].Crash()
//	c.Ctl.Await("cluster health", "3 node 3 is down", "0 3 of 3 nodes up")
//	c.Nodes[0].API().Expect("GET /api/v1/topics/orders", `200 "partitions"`)
//
// The kit is strict, because a test that repeats a step until it succeeds hides faults. A write runs
// once. Only reads are polled, and the test lists every error and response that may come before the
// one that it waits for. Anything else fails the test at once.
//
// A test that asks for a program is skipped under -short. make test-process runs every package whose
// tests import this one.
package processtest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// Patience is far longer than any step takes that works, even on a busy machine.
const Patience = 2 * time.Minute

// Programs returns the directory that holds pulsemq, pulsectl and pulsebench.
func Programs(t testing.TB) string {
	t.Helper()
	return find(t, process.Programs)
}

// Broker returns the path of the pulsemq program.
func Broker(t testing.TB) string {
	t.Helper()
	return find(t, process.Broker)
}

func find(t testing.TB, path func() (string, error)) string {
	t.Helper()
	if testing.Short() {
		t.Skip("it starts real programs; make test-process runs it")
	}
	found, err := path()
	Must(t, err)
	return found
}

// Must fails the test if there is an error.
func Must(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// Context returns the context for one step of a test. It ends after Patience.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// polling holds the tests that are inside Eventually.
var polling sync.Map

// Eventually polls until a state is reached. read must not change anything.
//
// A read that can fail returns an error: nil if the state is reached, the result of Want if the
// response is complete and possible but not yet the wanted one, and otherwise what is wrong. Such an
// error fails the test at once, unless it is listed as tolerated. A read that cannot fail, such as
// one of the test's own variables, may return a bool.
func Eventually[Read func() error | func() bool](t testing.TB, read Read, tolerated ...error) {
	t.Helper()
	if _, nested := polling.LoadOrStore(t, true); !nested {
		defer polling.Delete(t)
	}
	poll, ok := any(read).(func() error)
	if !ok {
		poll = func() error { return Want(any(read).(func() bool)(), "the condition is still false") }
	}
	Must(t, process.Poll(context.Background(), Patience, poll, tolerated...))
}

// Want returns nil if reached is true, and otherwise makes Eventually read again. The message
// describes the current state.
func Want(reached bool, format string, args ...any) error {
	return process.Want(reached, format, args...)
}
