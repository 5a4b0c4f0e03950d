package metadata

import (
	"errors"
	"testing"
)

type failingHost struct {
	Host
	err error
}

func (h *failingHost) Fail(err error) { h.err = err }

// A node that applies its own removal stops being ready before its peers reject it.
func TestRemovalIsExpectedOnceTheNodeHasStarted(t *testing.T) {
	for _, started := range []bool{false, true} {
		host := &failingHost{}
		rn := &raftNode{service: &Service{host: host, started: started}}
		if rn.retire("decommissioned"); errors.Is(host.err, ErrLeft) != started {
			t.Errorf("with started=%v, the node ends with %v", started, host.err)
		}
	}
}
