package main

import (
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestASmallMemoryLimitIsReported(t *testing.T) {
	for machine, want := range map[core.Size]string{
		256 * core.MiB: "memory_limit=128MiB needed=240MiB",
		512 * core.MiB: "",
	} {
		var out strings.Builder
		c := core.DefaultConfig(core.Machine{CPUs: 2, MemoryBytes: machine})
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
			go memory{plan: &core.MemoryPlan{Heap: planned}}.keepHeadroom(t.Context())
			time.Sleep(2 * heapCheckEvery)
			synctest.Wait()
		})
		if got := debug.SetMemoryLimit(-1); got < least || got > 1<<40 {
			t.Errorf("the plan has %d bytes: the limit is %d, want at least %d", planned, got, least)
		}
	}
	runtime.KeepAlive(live)
}
