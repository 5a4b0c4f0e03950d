package shardtest

import (
	"flag"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The tests of a package run sequentially, so these need no lock.
var (
	clustered bool                // new nodes are clusters of one
	repeat    = map[string]bool{} // the top-level tests that have created a node
	current   testing.TB          // the last test that logged its mode
)

// Main is the body of a package's TestMain. It runs the tests on single brokers. If they pass, it
// runs those that created a Node again, and every node is then a cluster of one.
func Main(m *testing.M) {
	code := m.Run()
	if code != 0 || len(repeat) == 0 {
		os.Exit(code)
	}
	pattern := "^(" + strings.Join(slices.Sorted(maps.Keys(repeat)), "|") + ")$"
	if _, subtests, ok := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); ok {
		pattern += "/" + subtests
	}
	if flag.Set("test.run", pattern) != nil || flag.Set("test.bench", "") != nil {
		panic("the testing package has no -test.run or -test.bench flag")
	}
	clustered = true
	os.Exit(m.Run())
}

// Clustered reports whether the running test's nodes are clusters of one.
func Clustered() bool { return clustered }

// SingleBrokerOnly skips the test when it is repeated on a cluster of one.
func SingleBrokerOnly(t testing.TB, reason string) {
	t.Helper()
	if clustered {
		t.Skip("single broker only: " + reason)
	}
}

// noteMode registers the test so that Main repeats it on a cluster of one. During the repeat, it
// logs that mode once.
func noteMode(t testing.TB) {
	if _, isTest := t.(*testing.T); !isTest {
		return
	}
	name, _, _ := strings.Cut(t.Name(), "/")
	repeat[regexp.QuoteMeta(name)] = true
	if clustered && current != t {
		current = t
		t.Log("running as a cluster of one")
	}
}
