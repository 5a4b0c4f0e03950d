package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// stopProblems returns the reasons why a node is not safe to stop, as /can-stop reports them.
func (s *repairScene) stopProblems(n *world.Node) string {
	before := n.Probes.StopCheck()
	n.Probes.RequestStopCheck()
	s.wait("the check", func() bool { return n.Probes.StopCheck() != before })
	return strings.Join(n.Probes.StopCheck().Problems, "\n")
}

// After SIGTERM, a node keeps replicating until its clients have finished their requests.
func TestNoNodeCanStopWhileAnotherIsShuttingDown(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(1)
		asked, stopping := s.Nodes[0], s.Nodes[2]
		if problems := s.stopProblems(asked); problems != "" {
			t.Fatalf("a healthy cluster has the problems %q", problems)
		}
		stopping.Step.RequestTransfer(2e9, false)
		s.Sleep(3e9)
		problems := s.stopProblems(asked)
		if !strings.Contains(problems, "1 of 3 voters") || !strings.Contains(problems, "would not have a majority") {
			t.Errorf("got the problems %q, want the quorum and the partition", problems)
		}
		s.stop(stopping)
		s.start(stopping)
		if s.Sleep(10e9); s.stopProblems(asked) != "" {
			t.Errorf("after the restart, got the problems %q", s.stopProblems(asked))
		}
	})
}
