// Package thread names the broker's threads, so that top -H, perf and pulsebench can attribute CPU
// time to them. It also reports their panics.
package thread

import (
	"runtime"
	"strconv"
)

// The kinds of named threads. A name is a kind and a number, such as shard-3, and Linux keeps only
// its first 15 bytes.
const (
	Shard       = "shard"
	Reactor     = "reactor"
	Replication = "replication"
)

// Own locks the calling goroutine to its thread and names the thread. The lock is never released,
// so the thread ends with the goroutine and no other goroutine runs under its name. New threads do
// not inherit the name, because the Go runtime never clones a locked thread.
//
// The thread also asks the kernel to let it preempt background work as soon as it wakes up.
//
// The lock has a cost. Whenever the goroutine yields, the runtime wakes another thread to schedule
// it again, and on a busy machine that takes most of a millisecond (ADR 8).
func Own(kind string, number int) {
	runtime.LockOSThread()
	requestShortSlices()
	setName(kind + "-" + strconv.Itoa(number))
}
