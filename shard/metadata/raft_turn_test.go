package metadata

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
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

func TestAnEmptyNodeWaitsForItsCluster(t *testing.T) {
	for _, c := range []struct {
		mode         core.BootstrapMode
		others, want string
	}{
		{core.BootstrapWithSeeds, "", "cluster.seeds lists no other node"},
		{core.BootstrapNever, "", "cluster.bootstrap-if-empty is false"},
		{core.BootstrapNever, "\x00\x00\x00\x02", "cluster.bootstrap-if-empty is false"},
	} {
		rn := &raftNode{service: new(Service), shard: new(port.Shard)}
		rn.shard.Options.Cluster = &port.Cluster{BootstrapIfEmpty: c.mode}
		rn.receive(mail.Message{Kind: mail.MessageBootstrap, Body: []byte(c.others)})
		if reason := rn.waitReason(); rn.group != nil || !strings.Contains(reason, c.want) {
			t.Errorf("%+v: the node waits because %q, want it to have no cluster and to name the cause", c, reason)
		}
	}
}
