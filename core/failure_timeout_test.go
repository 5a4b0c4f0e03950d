package core

import (
	"testing"
	"time"
)

func TestFailureTiming(t *testing.T) {
	for timeout := FailureTimeoutMin; timeout < FailureTimeoutMax; timeout += 10 * time.Millisecond {
		timing := FailureTiming{Timeout: timeout}
		if beats := timeout / timing.BeatInterval(); !timing.Detects() || beats < 6 {
			t.Errorf("a timeout of %v has %d beats, want at least 6", timeout, beats)
		}
	}
	config := DefaultConfig(Machine{CPUs: 1, MemoryBytes: GiB})
	if got := config.Cluster.FailureTimeout; got != FailureTimeoutDefault {
		t.Errorf("the default is %v, want %v", got, FailureTimeoutDefault)
	}
}
