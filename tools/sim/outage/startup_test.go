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

// startDuringFault restarts nodes, and lets the pause between their attempts grow to its maximum. The fault spares
// the metadata, without which a node doesn't start at all.
func (s *scene) startDuringFault(nodes []*world.Node) {
	s.Sleep(5e9)
	var patterns []string
	nodes[0].View.TopicsAfter("", func(t *core.Topic) bool {
		patterns = append(patterns, path.Dir(format.PartitionDir(t.ID, 0))+"*")
		return true
	})
	s.Plan.DiskFaults = true
	starting, unopened := make(map[*world.Node]bool), make(map[*world.Node]bool)
	s.OnStart = append(s.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		if starting[n] {
			for _, pattern := range patterns {
				n.Files.Inject(&mem.Fault{Kind: s.disk, Path: pattern, Err: s.err, Count: -1})
			}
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
