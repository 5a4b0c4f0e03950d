package admin

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/progress"
)

func TestAGroupIsStoppedOnlyByAFailureThatExplainsItsStall(t *testing.T) {
	nothing := new(access.Permissions)
	for name, c := range map[string]struct {
		topic                 string
		permissions           *access.Permissions
		revoked               bool
		failed, waiting, idle time.Duration // in seconds
		want                  float64
	}{
		"a failed read":                {"orders", access.Everything, false, 70, 90, 90, 70},
		"a recent stall":               {"orders", access.Everything, false, 70, 5, 5, 5},
		"no commit and other readers":  {"orders", access.Everything, false, 70, 90, 0, 70},
		"another topic":                {"emails", access.Everything, false, 70, 90, 90, 0},
		"a client that may not join":   {"orders", nothing, false, 70, 90, 90, 0},
		"a revocation":                 {"orders", access.Everything, true, 900, 90, 895, 90},
		"a revocation before progress": {"orders", access.Everything, true, 900, 90, 90, 0},
	} {
		server := fixedServer{{Produce: netio.NewLatency(), Fetch: netio.NewLatency(), Other: netio.NewLatency(),
			FailedReads: []netio.FailedRead{{Client: "shop", Remote: "10.0.0.1:2", Permissions: c.permissions,
				Topic: c.topic, Duration: c.failed * time.Second, Revoked: c.revoked}}}}
		m := NewMetrics(MetricsOptions{Server: server, PerTopic: true, Shards: []ShardSource{shardOf(func(s *shard.Snapshot) {
			s.Members = []group.Members{{Group: "g", Clients: []group.Client{{Name: "shop", Address: "10.0.0.1:1"}}}}
			s.Stalls = map[progress.Reader]progress.Stall{{Group: "g", Topic: "orders"}: {
				WaitingNanos: int64(c.waiting * time.Second), IdleNanos: int64(c.idle * time.Second)}}
		})}})
		var page bytes.Buffer
		if err := m.Write(&page); err != nil {
			t.Fatal(err)
		}
		series, labels := parsePage(t, page.Bytes()), fmt.Sprintf(`{group="g",client=%q}`, clientID("shop", "10.0.0.1:3"))
		if got := series["pulsemq_group_stopped_seconds"+labels]; got != c.want {
			t.Errorf("%s: the group has been stopped for %v seconds, want %v", name, got, c.want)
		}
		if series["pulsemq_group_client_info"+labels] != 1 {
			t.Errorf("%s: the member has no series with the labels %s", name, labels)
		}
	}
}
