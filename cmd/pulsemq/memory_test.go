package main

import (
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

func TestALimitThatIsTooSmallForTieringIsReported(t *testing.T) {
	for machine, want := range map[core.Machine]string{
		{CPUs: 2, MemoryBytes: 256 * core.MiB}: "memory_limit=128MiB needed=256MiB",
		{CPUs: 2, MemoryBytes: 512 * core.MiB}: "",
		{CPUs: 32, MemoryBytes: 2 * core.GiB}:  "",
	} {
		var out strings.Builder
		c, errs := core.ParseConfig([]core.Setting{{Key: "remote.url", Value: "/bucket"}}, machine)
		if errs != nil {
			t.Fatal(errs)
		}
		warnOfSmallMemory(&c, slog.New(slog.NewTextHandler(&out, nil)))
		if got := out.String(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("memory.limit=%v: got %q, want %q", c.Memory.Limit, got, want)
		}
	}
}

func TestTheCollectorKeepsHeadroomAboveTheLiveHeap(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	live := make([]byte, 32<<20)
	runtime.GC()
	for planned, least := range map[int]int64{1 << 20: 36 << 20, 1 << 40: 1 << 40} {
		debug.SetMemoryLimit(1 << 50)
		synctest.Test(t, func(t *testing.T) {
			plan := &core.MemoryPlan{Heap: planned}
			m := memory{plan: plan, state: port.NewStateMemory(plan, 1, nil), node: new(atomic.Pointer[loop.Node])}
			go m.keepHeadroom(t.Context())
			time.Sleep(2 * heapCheckEvery)
			synctest.Wait()
		})
		if got := debug.SetMemoryLimit(-1); got < least || got > 1<<40 {
			t.Errorf("the plan has %d bytes: the limit is %d, want at least %d", planned, got, least)
		}
	}
	runtime.KeepAlive(live)
}
