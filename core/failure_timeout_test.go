package core

import (
	"testing"
	"time"
)

func TestFailureTiming(t *testing.T) {
	for timeout := FailureTimeoutMin; timeout < FailureTimeoutMax; timeout += 10 * time.Millisecond {
		timing := FailureTiming{Timeout: timeout}
		if beats := timeout / timing.BeatInterval(); !timing.At(LevelIntegrity).Detects() || beats < 6 {
			t.Errorf("a timeout of %v has %d beats, want at least 6", timeout, beats)
		}
		if old := timing.At(LevelProgress); old.Detects() || old.StallMin() != 300*time.Millisecond {
			t.Errorf("a timeout of %v changes the timing of a cluster that may have older nodes", timeout)
		}
	}
	config := DefaultConfig(Machine{CPUs: 1, MemoryBytes: GiB})
	if got := config.Cluster.FailureTimeout; got != FailureTimeoutDefault {
		t.Errorf("the default is %v, want %v", got, FailureTimeoutDefault)
	}
}
