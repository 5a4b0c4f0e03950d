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
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/loop"
)

func TestSettingsThatAreLoweredToFitAreReported(t *testing.T) {
	for key, value := range map[string]string{"remote.memory": "1GiB", "storage.tail-cache": "42MiB", "network.max-connections": "500000"} {
		for limit, want := range map[string]bool{"128MiB": true, "16GiB": false} {
			c, errs := core.ParseConfig([]core.Setting{{Key: "remote.url", Value: "/bucket"}, {Key: key, Value: value},
				{Key: "memory.limit", Value: limit}}, core.Machine{CPUs: 2, MemoryBytes: core.GiB})
			if errs != nil {
				t.Fatal(errs)
			}
			var out strings.Builder
			fitSettings(&c, slog.New(slog.NewTextHandler(&out, nil)))
			if strings.Contains(out.String(), "setting="+key+" configured="+value) != want {
				t.Errorf("%s with %s: got %q, want a warning: %v", key, limit, &out, want)
			}
		}
	}
}

func TestTheLimitIsExceededOnlyWithAWarningAndEnoughMemory(t *testing.T) {
	c, errs := core.ParseConfig([]core.Setting{{Key: "memory.limit", Value: "128MiB"}, {Key: "cluster.listen", Value: "127.0.0.1:9091"},
		{Key: "producer.max-batch-bytes", Value: "16MiB"}, {Key: "network.send-buffer-max", Value: "1GiB"}},
		core.Machine{CPUs: 2, MemoryBytes: core.GiB})
	if small, large := checkMemoryFits(c, 128*core.MiB), checkMemoryFits(c, core.GiB); errs != nil || small == nil || large != nil {
		t.Fatalf("got %v, %v and %v; want an error only on the small machine", errs, small, large)
	}
	var out strings.Builder
	if fitSettings(&c, slog.New(slog.NewTextHandler(&out, nil))); !strings.Contains(out.String(), "can exceed memory.limit") {
		t.Errorf("got %q, want a warning", &out)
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
			m := brokerMemory{plan: plan, state: ledger.NewStateMemory(plan, 1, nil), node: new(atomic.Pointer[loop.Node])}
			go m.keepHeadroom(t.Context())
			time.Sleep(2 * memory.HeapCheckEvery)
			synctest.Wait()
			if got := m.state.Shortfall.Load(); (got >= int64(len(live))) != (planned < len(live)) {
				t.Errorf("the plan has %d bytes for a heap of %d, but the shortfall is %d", planned, len(live), got)
			}
		})
		if got := debug.SetMemoryLimit(-1); got < least || got > 1<<40 {
			t.Errorf("the plan has %d bytes: the limit is %d, want at least %d", planned, got, least)
		}
	}
	runtime.KeepAlive(live)
}
