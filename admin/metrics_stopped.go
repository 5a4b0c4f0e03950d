package admin

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// A partition's leader knows which clients have failed to read it, and only a group's coordinator knows the
// group's members. Both label their series with the same ID of a client, so that Prometheus can match them.

const (
	// stoppedSeriesMax bounds the pairs of a group and a failing client that a node reports.
	stoppedSeriesMax = 10_000
	// lateCommitMax is how long after a revocation a stopped consumer may still commit earlier work.
	lateCommitMax = time.Minute
)

// groupClient is a group, and the ID of a client.
type groupClient struct{ group, client string }

// clientID hashes a client's name and host, because the metrics may be public. It ignores the port,
// because a client has several connections.
func clientID(name, address string) string {
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(name+"@"+access.HostOf(address).String()))), 16)
}

// stoppedGroups combines the shards' view of the groups with the reactors' view of the clients.
type stoppedGroups struct {
	failures map[string][]failure // by topic
	stopped  map[groupClient]time.Duration
	members  map[groupClient]bool
}

type failure struct {
	*netio.FailedRead
	client      string // see clientID
	stopsAGroup bool
}

func newStoppedGroups(failures []netio.FailedRead) *stoppedGroups {
	g := &stoppedGroups{map[string][]failure{}, map[groupClient]time.Duration{}, map[groupClient]bool{}}
	for i := range failures {
		f := &failures[i]
		g.failures[f.Topic] = append(g.failures[f.Topic], failure{FailedRead: f, client: clientID(f.Client, f.Remote)})
	}
	return g
}

// add adds a shard's group members, and its stalls that coincide with a failed read.
func (g *stoppedGroups) add(s *shard.Snapshot) {
	for _, m := range s.Members {
		for _, c := range m.Clients {
			g.members[groupClient{m.Group, clientID(c.Name, c.Address)}] = true
		}
	}
	for reader, stall := range s.Stalls {
		for i := range g.failures[reader.Topic] {
			f := &g.failures[reader.Topic][i]
			if len(g.stopped) < stoppedSeriesMax && f.explains(reader.Group, stall) {
				key := groupClient{reader.Group, f.client}
				g.stopped[key] = max(g.stopped[key], min(time.Duration(stall.WaitingNanos), f.Duration))
				f.stopsAGroup = true
			}
		}
	}
}

// explains reports whether a failure can be the cause of a group's stall.
func (f *failure) explains(group string, stall progress.Stall) bool {
	// A revocation outlives its connection. If the group has made progress since, the client's partitions
	// have moved to another consumer.
	outdated := f.Revoked && f.Duration > time.Duration(stall.IdleNanos)+lateCommitMax
	return f.Duration > 0 && !outdated && f.Permissions.On(proto.ResourceGroup, group).Has(proto.RightJoin)
}

// failedReads returns the failures of open connections, and the revocations that explain a stall.
func (g *stoppedGroups) failedReads() (list []report.FailedRead) {
	for _, topic := range slices.Sorted(maps.Keys(g.failures)) {
		for _, f := range g.failures[topic] {
			if !f.Revoked || f.stopsAGroup {
				list = append(list, report.FailedRead{Client: f.Client, Address: f.Remote, User: f.Principal,
					Topic: f.Topic, Error: f.Code.String(), Seconds: f.Duration.Seconds()})
			}
		}
	}
	return list
}

// write writes the series. A sample for the history has no clients, because operate.GetOverview matches them.
func (g *stoppedGroups) write(p *page) {
	sampling := p.values != nil
	for _, key := range sortedClients(g.stopped) {
		labels := []label{{"group", key.group}, {"client", key.client}}
		if sampling {
			labels = labels[:1]
		}
		p.gauge("pulsemq_group_stopped_seconds",
			"How long a group has been stalled on a topic that a client has failed to read. The client label is a hash of its name and host.",
			g.stopped[key].Seconds(), labels...)
	}
	if sampling {
		return
	}
	for _, key := range sortedClients(g.members) {
		p.gauge("pulsemq_group_client_info",
			"1 for each client in a consumer group. The client label is a hash of its name and host.",
			1, label{"group", key.group}, label{"client", key.client})
	}
}

func sortedClients[V any](m map[groupClient]V) []groupClient {
	return slices.SortedFunc(maps.Keys(m), func(a, b groupClient) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.client, b.client))
	})
}
