package main

import (
	"log/slog"
	"strings"
	"testing"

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
