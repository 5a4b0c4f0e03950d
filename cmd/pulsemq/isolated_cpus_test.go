package main

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

func TestLayoutOnIsolatedCPUs(t *testing.T) {
	allowed := []int{2, 3, 4, 5}
	for _, c := range []struct {
		isolated, shards, pin string
		want                  string // the CPUs of shards, reactors and the runtime, and whether loops share them
	}{
		{"", "2", "true", "[5 4] [3] [] false"},
		{"0-1", "6", "true", "[] [] [] false"},
		{"2-7", "2", "true", "[5 4] [3] [2] false"},
		{"4-7", "2", "true", "[5 4] [3] [2 3] false"},
		{"2-4", "2", "true", "[2 4] [3] [5] false"},
		{"2-7", "6", "true", "[5 4 3 2 5 4] [3] [] true"},
		{"3-7", "6", "true", "[5 4 3 2 5 4] [3] [2] true"},
		{"3-7", "2", "false", "[] [] [] false"},
	} {
		cfg, errs := core.ParseConfig([]core.Setting{{Key: "broker.shards", Value: c.shards}, {Key: "broker.reactors", Value: "1"},
			{Key: "broker.pin-threads", Value: c.pin}}, core.Machine{CPUs: len(allowed), MemoryBytes: 128 * core.GiB})
		if errs != nil {
			t.Fatal(errs)
		}
		root := fstest.MapFS{"sys/devices/system/cpu/isolated": {Data: []byte(c.isolated + "\n")}}
		l := planLayout(&cfg, config.ReadTopology(root, allowed), false)
		l, rest := l.forIsolatedCPUs(&cfg, allowed, config.IsolatedCPUs(root, allowed), false)
		if got := fmt.Sprint(l.shards, l.reactors, rest, l.shared); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestUnpinnedThreadsOnIsolatedCPUsAreReported(t *testing.T) {
	for _, isolated := range [][]int{nil, {1}} {
		var logged strings.Builder
		layout{allowed: []int{0, 1}}.placeRuntime(nil, isolated, slog.New(slog.NewTextHandler(&logged, nil)))
		if strings.Contains(logged.String(), "isolcpus") != (isolated != nil) {
			t.Errorf("with the isolated CPUs %v, the log says %q", isolated, &logged)
		}
	}
}
