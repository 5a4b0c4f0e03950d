package outage

import (
	"fmt"
	"log/slog"
	"path"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Nodes start while the topics' files are failing, and none is restarted after the fault has ended.
func TestWorkResumesAfterAStartupDuringAnOutage(t *testing.T) {
	for _, c := range []struct{ nodes, failing int }{{1, 1}, {3, 3}, {3, 2}, {3, 1}} {
		for _, f := range topicFaults(core.DiskOpen, core.DiskRead, core.DiskSync, core.DiskSyncDir) {
			for _, f.err = range []error{syscall.EIO, syscall.EACCES} { // only EIO lets a leader replace a replica
				sampled := f.disk == core.DiskRead && f.err == syscall.EIO && c.failing == c.nodes ||
					!testing.Short() && (f.disk == core.DiskSyncDir && f.err == syscall.EIO || f.disk == core.DiskOpen && f.err == syscall.EACCES)
				if !*all && !sampled {
					continue
				}
				t.Run(fmt.Sprintf("%s,%v,failing=%d,nodes=%d", f.name, f.err, c.failing, c.nodes), func(t *testing.T) {
					s := newScene(outage{fault: f, nodes: c.nodes})
					s.play(t, s.prepare, func() { s.startDuringFault(s.Nodes[:c.failing]) }, s.endFault, s.checkRecovery)
				})
			}
		}
	}
}

// failTopics applies the fault to the topics that have files on a node. It spares the metadata, without which a node
// doesn't start at all.
func (s *scene) failTopics(n *world.Node) {
	topics, err := n.Files.List(format.TopicsDir)
	if err != nil {
		s.Fail("cannot list the topics of %v: %v", n, err)
	}
	for _, topic := range topics {
		if dir := path.Join(format.TopicsDir, topic.Name); dir != path.Dir(format.PartitionDir(core.TopicID{}, 0)) {
			n.Files.Inject(&mem.Fault{Kind: s.disk, Path: dir + "*", Err: s.err, Count: -1})
		}
	}
}

// startDuringFault restarts nodes, and lets the pause between their attempts grow to its maximum.
func (s *scene) startDuringFault(nodes []*world.Node) {
	s.Sleep(5e9)
	s.Plan.DiskFaults = true
	starting, unopened := make(map[*world.Node]bool), make(map[*world.Node]bool)
	s.OnStart = append(s.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		if starting[n] {
			s.failTopics(n)
		}
	})
	s.OnLog = append(s.OnLog, func(n *world.Node, r slog.Record) {
		unopened[n] = unopened[n] || r.Message == world.UnreadablePartition
	})
	for _, n := range nodes {
		starting[n] = true
		n.PowerCut()
	}
	s.Sleep(60e9)
	clear(starting)
	for _, n := range nodes {
		if !unopened[n] {
			s.Fail("%v could open every partition", n)
		}
	}
}
