package outage

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket/mem"
)

var (
	all   = flag.Bool("all", false, "run all cases instead of a sample")
	seed  = flag.Uint64("seed", 1, "the seed of each case")
	trace = flag.Bool("trace", false, "print every event, and the nodes' logs")
)

const (
	brief = time.Second
	long  = 10 * time.Minute
)

// fault makes one kind of operation fail on all nodes.
type fault struct {
	name   string
	disk   core.DiskOpKind // 0 for a fault of the bucket
	path   string          // a pattern for the files that fail, or "" for all
	bucket core.BucketOpKind
	err    error
}

// faults returns two faults for each kind of operation. The topics can fail alone, because the journal
// can have its own disk.
func faults() (list []fault) {
	for kind := core.DiskOpKind(1); kind.String() != core.DiskOpKind(0).String(); kind++ {
		name := strings.ReplaceAll(kind.String(), " ", "-")
		list = append(list,
			fault{name: "disk-" + name, disk: kind, err: syscall.EIO},
			fault{name: "topics-" + name, disk: kind, path: "topics*", err: syscall.EIO})
	}
	for kind := core.BucketOpKind(1); hasName(kind); kind++ {
		list = append(list,
			fault{name: fmt.Sprintf("bucket-%v-timeout", kind), bucket: kind, err: mem.ErrTimeout},
			fault{name: fmt.Sprintf("bucket-%v-denied", kind), bucket: kind, err: core.ErrBucketDenied})
	}
	return list
}

// hasName reports whether a kind exists. String panics for any other.
func hasName(kind core.BucketOpKind) (ok bool) {
	defer func() { _ = recover() }()
	return kind.String() != ""
}

type outage struct {
	fault
	lasts time.Duration
	nodes int
}

// sampled reports whether a case runs without -all. Every fault does, so a new kind of operation fails
// the test until the workload uses it.
func (o outage) sampled() bool {
	switch {
	case testing.Short():
		return o.name == "topics-read" && o.lasts == brief && o.nodes == 1
	case slices.Contains([]string{"topics-read", "topics-write", "bucket-get-timeout"}, o.name):
		return o.lasts == brief || o.nodes == 1
	}
	return o.lasts == brief && o.nodes == 1
}

func TestWorkResumesAfterAnOutage(t *testing.T) {
	for _, lasts := range []time.Duration{brief, long} {
		for _, nodes := range []int{1, 3} {
			for _, f := range faults() {
				if o := (outage{f, lasts, nodes}); *all || o.sampled() {
					t.Run(fmt.Sprintf("%s,%v,nodes=%d", f.name, lasts, nodes), o.run)
				}
			}
		}
	}
}

// topicFaults returns the faults of the topics' files that have one of the kinds.
func topicFaults(kinds ...core.DiskOpKind) []fault {
	return slices.DeleteFunc(faults(), func(f fault) bool { return f.path == "" || !slices.Contains(kinds, f.disk) })
}

// The nodes also restart after the outage, so startup must recover what the earlier ones could not open.
func TestRestartsDuringAnOutageLoseNothing(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, f := range topicFaults(core.DiskRead, core.DiskWrite, core.DiskSync) {
			if *all || nodes == 1 {
				t.Run(fmt.Sprintf("%s,nodes=%d", f.name, nodes), func(t *testing.T) {
					s := newScene(outage{fault: f, nodes: nodes})
					s.play(t, s.prepare, s.beginFault, s.cutPower, s.cutPower, s.endFault, s.restart, s.checkRecovery)
				})
			}
		}
	}
}
