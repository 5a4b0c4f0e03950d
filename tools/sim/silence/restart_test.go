package silence

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// The changes that a node has missed could also be lockouts or denies.
func TestARestartedNodeIsReadyOnlyWithTheChangesThatItMissed(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		for round := range 6 {
			n, other, last := s.Nodes[round%3], s.Nodes[(round+1)%3], ""
			n.KeptDown = true
			n.Kill()
			s.Sleep(2e9)
			for i := range 20 {
				last = fmt.Sprintf("topic-%d-%d", round, i)
				s.create(other, last)
			}
			n.KeptDown = false
			for deadline := s.Clock.Elapsed + int64(time.Minute); n.State != world.NodeUp; s.Sleep(1e5) {
				if s.Failed != nil || s.Clock.Elapsed > deadline {
					t.Fatalf("%v is not ready: %v", n, s.Failed)
				}
			}
			if n.CurrentView().TopicByName(last) == nil {
				t.Fatalf("%v is ready without %s, which was created while it was down", n, last)
			}
			s.Sleep(3e9)
		}
	})
}
