package operate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// RemoteStatus is the state of tiered storage in a cluster, or in one of its topics.
type RemoteStatus struct {
	Mode      string          `json:"mode" doc:"unused until the first topic is tiered, then active. fenced if another cluster may need the same objects. Empty if unknown."`
	Nodes     []report.Remote `json:"nodes" doc:"Each node's view of the bucket. Empty unless you have the operate permission on the cluster."`
	Topics    []RemoteTopic   `json:"topics"`
	Inherited []string        `json:"inherited" doc:"Key prefixes of other clusters that are still read after a restore. Don't delete them."`
	Problems  []string        `json:"problems" doc:"What needs an operator's attention."`

	Holds []report.RemoteHold `json:"holds,omitempty" doc:"The holds that the controller has found."`
}

// RemoteTopic is a topic's tiered storage.
type RemoteTopic struct {
	Topic   string `json:"topic"`
	Enabled bool   `json:"enabled" doc:"The value of remote.storage.enable."`
	State   string `json:"state" enum:"fenced,missing objects,unavailable,overdue,failing,starting,ok,off" doc:"The worst state of its partitions."`
	RemoteSizes
	UnprotectedSeconds float64           `json:"unprotected_seconds" doc:"The age of the oldest change that a restore would lose."`
	PartitionCount     int               `json:"partition_count"`
	Partitions         []RemotePartition `json:"partitions,omitempty" doc:"Only when a single topic is requested."`
}

// RemoteSizes says where records are stored.
type RemoteSizes struct {
	LocalBytes  uint64 `json:"local_bytes" doc:"The size on the leader's disk."`
	RemoteBytes uint64 `json:"remote_bytes" doc:"The size of the objects in the bucket."`
	TotalBytes  uint64 `json:"total_bytes" doc:"The size that retention.bytes applies to. Records that are in both places count once."`
}

// RemotePartition is a partition's tiered storage.
type RemotePartition struct {
	Partition  uint32 `json:"partition"`
	Leader     uint32 `json:"leader"`
	State      string `json:"state" enum:"fenced,missing objects,unavailable,overdue,failing,starting,ok,off"`
	LogStart   int64  `json:"log_start_offset"`
	LocalStart int64  `json:"local_start_offset" doc:"Records before this offset are only in the bucket."`
	RemoteEnd  int64  `json:"remote_end_offset" doc:"The offset after the last record in the uploaded objects, or -1 if there are none. The restore point may hold later records."`
	LogEnd     int64  `json:"log_end_offset"`
	RemoteSizes
	RestorePoint        time.Time `json:"restore_point,omitzero" required:"false" doc:"The time of the newest restore point that this leader has uploaded."`
	UnprotectedSeconds  float64   `json:"unprotected_seconds" doc:"The age of the oldest change that a restore would lose."`
	BlockingTransaction string    `json:"blocking_transaction,omitempty" doc:"The transactional ID whose open transaction delays the next restore point."`
	FencedBy            string    `json:"fenced_by,omitempty" doc:"The key of the foreign restore point that has stopped the partition's uploads."`
	Verifying           bool      `json:"verifying,omitempty"`
	Verified            time.Time `json:"verified,omitzero" required:"false" doc:"When this leader last compared all objects with the bucket."`
	VerifyError         string    `json:"verify_error,omitempty" doc:"Why the last verification could not finish."`
	MissingObjects      uint32    `json:"missing_objects,omitempty"`
	MissingKey          string    `json:"missing_key,omitempty" doc:"The key of the first missing object."`
	LastError           string    `json:"last_error,omitempty" doc:"The error of the last request to the bucket, if it failed."`
	Error               string    `json:"error,omitempty" doc:"Why the partition is unavailable."`
}

// GetRemoteStatus describes a topic with its partitions. If topic is "", it summarizes all topics that
// use the bucket.
func GetRemoteStatus(ctx context.Context, a *pulsemq.Admin, topic string) (RemoteStatus, error) {
	topics, err := a.DescribeRemote(ctx, topic)
	if err != nil {
		return RemoteStatus{}, err
	}
	nodes, err := remoteNodes(ctx, a)
	return remoteStatusOf(nodes, topics, topic != ""), err
}

// remoteNodes returns each node's view of the bucket, or nothing if the caller may not see that.
func remoteNodes(ctx context.Context, a *pulsemq.Admin) ([]report.Remote, error) {
	nodes := []report.Remote{}
	responses, err := askAll[report.Remote](ctx, a, report.OfRemote, nil)
	if errors.Is(err, pulsemq.ErrNotAllowed) {
		return nodes, nil
	}
	for _, one := range responses {
		if one.err != nil {
			one.document.Error = failureText(one.err)
		}
		one.document.Node = one.NodeID
		nodes = append(nodes, one.document)
	}
	return nodes, err
}

func remoteStatusOf(nodes []report.Remote, topics []pulsemq.RemoteTopic, withPartitions bool) RemoteStatus {
	s := RemoteStatus{Nodes: nodes, Topics: []RemoteTopic{}, Inherited: []string{}}
	untroubled := map[uint32]bool{}
	for _, n := range nodes {
		if s.noteMode(n.Mode); n.Controller {
			s.Holds = n.Holds
		}
		untroubled[n.Node] = n.Problem == "" && n.Error == ""
	}
	var internal []RemoteTopic // they go last
	for i := range topics {
		// A node can't use the bucket until its first check has finished, which is not a failure.
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			p.BucketUsable = p.BucketUsable || untroubled[p.Leader]
			s.noteMode(p.Mode)
			s.Inherited = append(s.Inherited, p.Inherited...)
		}
		if t := remoteTopicOf(&topics[i]); Internal(t.Topic) {
			internal = append(internal, t)
		} else {
			s.Topics = append(s.Topics, t)
		}
	}
	s.Topics = append(s.Topics, internal...)
	slices.Sort(s.Inherited)
	s.Inherited = slices.Compact(s.Inherited)
	s.Problems = s.problems()
	for i := range s.Topics {
		if !withPartitions {
			s.Topics[i].Partitions = nil
		}
	}
	return s
}

// noteMode adds one node's opinion of the mode. Nodes differ only while a change is spreading, and
// then the more serious mode counts.
func (s *RemoteStatus) noteMode(mode string) {
	modes := []string{report.RemoteUnused, report.RemoteActive, report.RemoteFenced}
	if slices.Index(modes, mode) > slices.Index(modes, s.Mode) {
		s.Mode = mode
	}
}

func remoteTopicOf(from *pulsemq.RemoteTopic) RemoteTopic {
	t := RemoteTopic{Topic: from.Name, Enabled: from.Enabled, State: RemoteOff, PartitionCount: len(from.Partitions)}
	for i := range from.Partitions {
		p := remotePartitionOf(&from.Partitions[i])
		t.Partitions = append(t.Partitions, p)
		t.LocalBytes += p.LocalBytes
		t.RemoteBytes += p.RemoteBytes
		t.TotalBytes += p.TotalBytes
		t.UnprotectedSeconds = max(t.UnprotectedSeconds, p.UnprotectedSeconds)
		if slices.Index(remoteStates, p.State) < slices.Index(remoteStates, t.State) {
			t.State = p.State
		}
	}
	return t
}

func remotePartitionOf(p *pulsemq.RemotePartition) RemotePartition {
	if p.Err != nil {
		return RemotePartition{Partition: p.Partition, Leader: p.Leader, State: RemoteUnavailable,
			LogStart: -1, LocalStart: -1, RemoteEnd: -1, LogEnd: -1, Error: failureText(p.Err)}
	}
	return RemotePartition{Partition: p.Partition, Leader: p.Leader, State: remoteStateOf(p),
		LogStart: p.LogStartOffset, LocalStart: p.LocalStartOffset, RemoteEnd: p.RemoteEndOffset,
		LogEnd: p.LogEndOffset, RemoteSizes: RemoteSizes{p.LocalBytes, p.RemoteBytes, p.TotalBytes},
		RestorePoint: timeOrZero(p.RestorePointMs), UnprotectedSeconds: float64(p.UnprotectedMs) / 1000,
		BlockingTransaction: p.BlockingTransaction, FencedBy: p.FencedBy, Verifying: p.Verifying,
		Verified: timeOrZero(p.VerifiedMs), VerifyError: p.VerifyError, MissingObjects: p.MissingObjects,
		MissingKey: p.MissingKey, LastError: p.LastError}
}

func timeOrZero(ms int64) time.Time {
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// failureText returns a short reason for a failed request to a node.
func failureText(err error) string {
	return cmp.Or(DialFailure(err), strings.ReplaceAll(err.Error(), "pulsemq: ", ""))
}

// RemotePartitions returns the tiered storage of a topic's partitions, indexed by partition number. It
// returns nil if the topic doesn't use the bucket, or if the broker cannot say.
func RemotePartitions(ctx context.Context, a *pulsemq.Admin, topic string,
	described []pulsemq.PartitionDescription) []RemotePartition {
	// Only leaders that have just responded are asked, so a node that is down causes no delay.
	var leaders []uint32
	for _, p := range described {
		if p.Err == nil && !slices.Contains(leaders, p.Leader) {
			leaders = append(leaders, p.Leader)
		}
	}
	if leaders == nil {
		return nil
	}
	topics, _ := a.DescribeRemote(ctx, topic, leaders...)
	for i := range topics {
		// A topic keeps its offloaded records after tiering is turned off.
		if t := remoteTopicOf(&topics[i]); t.Topic == topic && (t.Enabled || t.RemoteBytes > 0) {
			return t.Partitions
		}
	}
	return nil
}

// withTotalSizes adds the offloaded records to the partitions' sizes, so that each size covers all of
// the partition's offsets.
func withTotalSizes(ctx context.Context, a *pulsemq.Admin, topic string,
	partitions []pulsemq.PartitionDescription) []pulsemq.PartitionDescription {
	remote := RemotePartitions(ctx, a, topic, partitions)
	for i := range partitions {
		if p := &partitions[i]; int(p.Number) < len(remote) && remote[p.Number].LocalStart > remote[p.Number].LogStart {
			p.SizeBytes = remote[p.Number].TotalBytes
		}
	}
	return partitions
}
