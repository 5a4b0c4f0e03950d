package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func TestOnlyANodeThatBootstrappedAtItsAddressCanBeASecondCluster(t *testing.T) {
	files, first := mem.New(), soloBootstrap{Address: "a:1"}
	expectExempt := func(what string, s soloBootstrap) {
		t.Helper()
		if record, err := s.watch(files, false); record != nil || err != nil {
			t.Errorf("%s can be stopped; error: %v", what, err)
		}
	}
	expectExempt("a node that already had data", first)
	if _, err := first.watch(files, true); err != nil {
		t.Fatal(err)
	}
	expectExempt("a node that has moved", soloBootstrap{Address: "b:1"})
	if record, err := first.watch(files, false); err != nil || record == nil || record("the reason") != nil {
		t.Fatalf("cannot record a conflict after a restart; error: %v", err)
	}
	if _, err := first.watch(files, false); err == nil || !strings.Contains(err.Error(), "the reason") {
		t.Errorf("a restart after a conflict returned %v, want the reason", err)
	}
	expectExempt("a renamed cluster", soloBootstrap{Address: "a:1", ClusterName: "staging"})
}
