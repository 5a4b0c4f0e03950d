package outage

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// hangTime is how long a hung operation takes.
const hangTime = 25 * time.Second

// shardOperations are the kinds that shards submit. The simulator can't delay the operations of workers.
var shardOperations = []core.DiskOpKind{core.DiskOpen, core.DiskCreate, core.DiskClose, core.DiskRead, core.DiskWrite,
	core.DiskSync, core.DiskAllocate, core.DiskSyncDir, core.DiskMakeDir}

func TestAHungDiskIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for _, nodes := range []int{1, 3} {
		for _, f := range faults() {
			if slices.Contains(shardOperations, f.disk) && (*all || nodes == 1) {
				t.Run(fmt.Sprintf("%s,nodes=%d", f.name, nodes), func(t *testing.T) {
					s := newScene(outage{fault: f, nodes: nodes})
					s.play(t, s.prepare, s.hang, s.endFault, func() { s.Sleep(int64(hangTime)) }, s.checkRecovery)
				})
			}
		}
	}
}

// Only one node's disk hangs. Its journal still works, so an appended message may never have to wait.
func TestANodeWithAHungDiskLosesItsLeaders(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for _, f := range topicFaults(shardOperations...) {
		t.Run(f.name, func(t *testing.T) {
			s := newScene(outage{fault: f, nodes: 3})
			s.play(t, s.prepare, s.hangOneNode, s.endFault, func() { s.Sleep(int64(hangTime)) }, s.checkRecovery)
		})
	}
}

// hangOneNode delays the operations of the first node that has one, and requires the others to take over.
// A topic that is created later may start on that node, and moves a few seconds after that.
func (s *scene) hangOneNode() {
	s.Plan.DiskFaults = true
	rules := make([]*mem.Fault, len(s.Nodes))
	for i, n := range s.Nodes {
		rules[i] = &mem.Fault{Kind: s.disk, Path: s.path, Count: -1, Action: mem.FaultDelay, Delay: int64(hangTime)}
		n.Files.Inject(rules[i])
	}
	first := func() int { return slices.IndexFunc(rules, func(f *mem.Fault) bool { return f.Hits() > 0 }) }
	if !s.Until(s.Clock.Elapsed+120e9, func() bool { return first() >= 0 }) {
		s.Fail("no operation has hung; make the workload use this kind")
		return
	}
	hung, before := s.Nodes[first()], s.NewestView()
	for _, n := range s.Nodes {
		if n.Blame(world.Never); n != hung {
			n.Files.ClearFaults()
		}
	}
	s.Sleep(int64(hangTime) * 4 / 5)
	if firing := s.alerts.firing(); !slices.Contains(firing, "DiskStalled") {
		s.Fail("the disk of %v hangs, but the alerts are %v", hung, firing)
	}
	s.NewestView().TopicsAfter("", func(topic *core.Topic) bool {
		for number, p := range topic.Partitions {
			if p.Leader == hung.ID && before.TopicByName(topic.Name) != nil {
				s.Fail("the disk of %v hangs, but it still leads partition %d of %s", hung, number, topic.Name)
			}
		}
		return true
	})
}

// hang delays the operations, and requires the log and an alert to say so.
func (s *scene) hang() {
	warned, warning := false, "the disk is not completing an operation"
	if s.disk == core.DiskWrite || s.disk == core.DiskSync {
		warning = "the disk is not completing writes"
	}
	s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) {
		warned = warned || strings.HasPrefix(r.Message, warning)
	})
	s.Plan.DiskFaults = true
	s.rule = &mem.Fault{Kind: s.disk, Path: s.path, Count: -1, Action: mem.FaultDelay, Delay: int64(hangTime)}
	for _, n := range s.Nodes {
		n.Blame(world.Never)
		s.applyRule(n)
	}
	s.Sleep(int64(hangTime) * 4 / 5)
	if firing := s.alerts.firing(); !slices.Contains(firing, "DiskStalled") || !warned {
		s.Fail("after %d operations have hung, the alerts are %v, and a node has warned: %t", s.rule.Hits(), firing, warned)
	}
}

// The journal still works, so no message is waiting for the disk. The broker rejects new ones, because it can't
// free its buffers. The seeds vary whether a large batch is accepted before that.
func TestHungWritebackIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	defer func(first uint64) { *seed = first }(*seed)
	for range 4 {
		*seed++
		s := newScene(outage{fault: topicFaults(core.DiskWrite)[0], nodes: 1})
		s.runPhases(t, s.prepare, s.hang)
	}
}
