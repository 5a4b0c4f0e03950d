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

func TestAHungDiskIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for _, nodes := range []int{1, 3} {
		for _, f := range faults() {
			if (f.disk == core.DiskWrite || f.disk == core.DiskSync) && (*all || nodes == 1) {
				t.Run(fmt.Sprintf("%s,nodes=%d", f.name, nodes), func(t *testing.T) {
					s := newScene(outage{fault: f, nodes: nodes})
					s.play(t, s.prepare, s.hang, s.endFault, func() { s.Sleep(int64(hangTime)) }, s.checkRecovery)
				})
			}
		}
	}
}

// hang delays the operations, and requires the log and an alert to say so.
func (s *scene) hang() {
	warned := false
	s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) {
		warned = warned || strings.HasPrefix(r.Message, "the disk is not completing writes")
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
