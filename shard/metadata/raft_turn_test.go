package metadata

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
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

func TestAJoinOnlyNodeDoesNotBootstrap(t *testing.T) {
	rn := &raftNode{service: new(Service), shard: new(port.Shard)}
	rn.shard.Options.Cluster = &port.Cluster{JoinOnly: true}
	rn.receive(mail.Message{Kind: mail.MessageBootstrap})
	if reason := rn.waitReason(); rn.group != nil || !strings.Contains(reason, "cluster.bootstrap-if-empty") {
		t.Errorf("the node waits because %q, want it to have no cluster and to name the setting", reason)
	}
}
