package pulsemq

import (
	"context"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// RemoteTopic describes a topic's tiered storage.
type RemoteTopic struct {
	Name string
	// Enabled is the value of remote.storage.enable. A topic without it may still have records in the
	// bucket.
	Enabled    bool
	Partitions []RemotePartition // indexed by partition number
}

// RemotePartition describes a partition's tiered storage as its leader sees it. The fields are
// documented in docs/protocol/describe_remote.md. If Err is set, only Partition is valid.
type RemotePartition struct {
	proto.RemotePartition
	Leader uint32 // node ID; 0 if no leader responded
	Err    error
}

// DescribeRemote describes the tiered storage of a topic and its scheduled messages, sorted by name.
// If topic is "", it describes all topics that use the bucket. It works as long as one node responds.
// If nodes are given, it asks only those, and the partitions that others lead have an error.
func (a *Admin) DescribeRemote(ctx context.Context, topic string, nodes ...uint32) ([]RemoteTopic, error) {
	return a.askRemote(ctx, topic, nodes, func(live *conn.Conn, topic, after string) ([]proto.RemoteTopic, string, error) {
		page, err := askPromptly[proto.DescribeRemoteResponse](ctx, live,
			&proto.DescribeRemoteRequest{Topic: topic, AfterTopic: after})
		if err != nil {
			return nil, "", err
		}
		return page.Topics, page.NextTopic, nil
	})
}

// FlushRemote asks the partitions of a topic, or of all tiered topics if topic is "", to upload a
// restore point now. It does not wait. A partition is done when [Admin.DescribeRemote] shows that its
// RestorePointIndex has reached the Index returned here.
func (a *Admin) FlushRemote(ctx context.Context, topic string) ([]RemoteTopic, error) {
	return a.alterRemote(ctx, proto.RemoteActionFlush, topic)
}

// VerifyRemote asks a topic's partitions to check that all their objects are in the bucket, and to
// delete those that are no longer needed. It does not wait. A partition is done when
// [Admin.DescribeRemote] no longer shows it as Verifying.
func (a *Admin) VerifyRemote(ctx context.Context, topic string) ([]RemoteTopic, error) {
	return a.alterRemote(ctx, proto.RemoteActionVerify, topic)
}

// ResumeRemote asks a topic's fenced partitions to delete the restore points that fenced them, and to
// upload again. If topic is "", it resumes a fenced cluster instead and returns no topics. Resuming
// permanently deletes data that another cluster or a lost replica has uploaded.
func (a *Admin) ResumeRemote(ctx context.Context, topic string) ([]RemoteTopic, error) {
	if topic != "" {
		return a.alterRemote(ctx, proto.RemoteActionResume, topic)
	}
	d, err := a.DescribeCluster(ctx)
	if err != nil {
		return nil, err
	}
	if d.Controller == 0 {
		return nil, ErrNotLeader.Errorf("the cluster has no controller; start a majority of its nodes")
	}
	_, err = askNode[proto.AlterRemoteResponse](ctx, a, d.Controller,
		&proto.AlterRemoteRequest{Action: proto.RemoteActionResume})
	return nil, err
}

func (a *Admin) alterRemote(ctx context.Context, action proto.RemoteAction, topic string) ([]RemoteTopic, error) {
	return a.askRemote(ctx, topic, nil, func(live *conn.Conn, topic, after string) ([]proto.RemoteTopic, string, error) {
		page, err := askPromptly[proto.AlterRemoteResponse](ctx, live,
			&proto.AlterRemoteRequest{Action: action, Topic: topic, AfterTopic: after})
		if err != nil {
			return nil, "", err
		}
		return page.Topics, page.NextTopic, nil
	})
}

// remotePage requests one page from one node.
type remotePage func(live *conn.Conn, topic, after string) (topics []proto.RemoteTopic, next string, err error)

// askRemote reads all pages from every node and merges them.
func (a *Admin) askRemote(ctx context.Context, topic string, nodes []uint32, page remotePage) ([]RemoteTopic, error) {
	responses, err := askEach(ctx, a, func(live *conn.Conn) (all []proto.RemoteTopic, _ error) {
		for after := ""; ; {
			topics, next, err := page(live, topic, after)
			if all = append(all, topics...); err != nil || next <= after {
				return all, err
			}
			after = next
		}
	}, nodes...)
	if err != nil {
		return nil, err
	}
	found := map[string]*RemoteTopic{}
	var responded []uint32 // a node that hangs must not delay every topic that is asked for again
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if responses[node].err == nil {
			responded = append(responded, node)
		}
		for i := range responses[node].response {
			t := &responses[node].response[i]
			if found[t.Name] == nil {
				found[t.Name] = &RemoteTopic{Name: t.Name}
			}
			found[t.Name].merge(node, t)
		}
	}
	var list []RemoteTopic
	for _, name := range slices.Sorted(maps.Keys(found)) {
		t := *found[name]
		// A node leaves a topic out of a list if it is not tiered and none of the node's partitions uses
		// the bucket. Those partitions are missing here, although they have a leader.
		if topic == "" && !t.Enabled && slices.ContainsFunc(t.Partitions, RemotePartition.awaitsResponse) {
			again, _ := a.DescribeRemote(ctx, name, responded...)
			if i := slices.IndexFunc(again, func(t RemoteTopic) bool { return t.Name == name }); i >= 0 {
				t = again[i]
			}
		}
		list = append(list, t)
	}
	return list, nil
}

func (p RemotePartition) awaitsResponse() bool { return p.Leader == 0 }

// merge adds one node's partitions. If two nodes claim to lead a partition, the higher epoch wins.
func (t *RemoteTopic) merge(node uint32, from *proto.RemoteTopic) {
	t.Enabled = t.Enabled || from.Enabled
	for number := uint32(len(t.Partitions)); number < min(from.PartitionCount, partitionsMax); number++ {
		t.Partitions = append(t.Partitions, RemotePartition{RemotePartition: proto.RemotePartition{Partition: number},
			Err: ErrPartitionUnavailable.Errorf("the partition has no leader, or its leader did not respond")})
	}
	for _, p := range from.Partitions {
		if int(p.Partition) >= len(t.Partitions) {
			continue
		}
		one := RemotePartition{RemotePartition: p, Leader: node}
		if p.Error.Code != proto.CodeNone {
			one.Err = &p.Error
		}
		if known := &t.Partitions[p.Partition]; known.Err != nil || one.Err == nil && p.LeaderEpoch > known.LeaderEpoch {
			*known = one
		}
	}
}

// partitionsMax keeps a malformed response from exhausting the memory. It is far above the broker's
// limit.
const partitionsMax = 1 << 17
