package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// groupsTopic is the internal topic that stores group state.
const groupsTopic = "__groups"

// GroupKind distinguishes consumer groups from queue groups.
type GroupKind = proto.GroupKind

// GroupState is a group's rebalancing state.
type GroupState = proto.GroupState

// These are the group kinds and states. GroupStream is a consumer group.
const (
	GroupStream = proto.GroupKindStream
	GroupQueue  = proto.GroupKindQueue

	GroupEmpty   = proto.GroupStateEmpty
	GroupSettled = proto.GroupStateSettled
	GroupMoving  = proto.GroupStateMoving
)

// GroupListing summarizes a group.
type GroupListing struct {
	Group   string
	Kind    GroupKind
	State   GroupState
	Epoch   int64
	Members int
}

// GroupDescription describes a group and its members.
type GroupDescription struct {
	Group      string
	Kind       GroupKind
	State      GroupState
	Epoch      int64
	EmptySince time.Time // zero while the group has members
	Members    []GroupMember
}

// GroupMember describes a group member and its partitions.
type GroupMember struct {
	ID, Instance, ClientName, Host string
	SessionTimeout                 time.Duration
	RebalanceTimeout               time.Duration
	Heard                          time.Duration // time since the member's last heartbeat
	Partitions                     []GroupPlace
	Leaving                        []GroupPlace // partitions that are being revoked
}

// GroupPlace identifies a partition and the epoch in which it was assigned to a member.
type GroupPlace struct {
	Topic      string
	TopicID    TopicID
	Partition  uint32
	OwnerEpoch int64
}

// GroupOffset is a group's progress in one partition.
type GroupOffset struct {
	Topic          string // empty if the topic's name could not be resolved
	TopicID        TopicID
	Partition      uint32
	Committed      int64 // -1 if the group has not committed an offset
	Metadata       string
	CommittedAt    time.Time // zero if the group has not committed an offset
	OwnerEpoch     int64
	LogStartOffset int64
	HighWatermark  int64 // includes the messages that an open transaction blocks
	GapOffsets     int64 // between Committed and HighWatermark, that aborted messages and Kafka's markers have taken
	Err            error

	// NegativeCommit is the negative offset that a Kafka client has committed, or 0. Committed is then -1.
	NegativeCommit int64
	// Replaced is set if [Admin.ReplaceGroupOffsets] or [Admin.ForceGroupOffsets] stored the offset, and no consumer
	// has committed since. Below feature level 14, it can also be set for a consumer's commit.
	Replaced bool
}

// Lag returns the number of messages from the committed offset, or from the log start, to the end of
// the partition. It returns -1 if an error has left the end unknown.
func (o GroupOffset) Lag() int64 {
	if o.HighWatermark < 0 {
		return -1
	}
	return max(0, o.HighWatermark-max(o.Committed, o.LogStartOffset)-o.GapOffsets)
}

// askCoordinator calls a group's coordinator, and retries if the coordinator changes.
func askCoordinator[R any, P responseMessage[R]](ctx context.Context, c *Client, group string,
	request proto.Message) (*R, error) {
	to := groupCoordinator(group)
	to.role = c.coordinatorRole(request)
	return exchange[R, P](ctx, c, c.usualCall(to), request)
}

// coordinatorRole selects the connection for a request to a group's coordinator.
func (c *Client) coordinatorRole(request proto.Message) cluster.Role {
	switch request.Command() {
	case proto.CommandJoinGroup, proto.CommandHeartbeat, proto.CommandLeaveGroup:
		if c.config.ownHeartbeats {
			return cluster.RoleMember
		}
	}
	return cluster.RoleProduce
}

// ListGroups iterates over the cluster's groups, fetching them page by page. If a request fails,
// the last element carries the error.
func (a *Admin) ListGroups(ctx context.Context) iter.Seq2[GroupListing, error] {
	return func(yield func(GroupListing, error) bool) {
		seen := map[string]bool{} // the list is read again after a failover
		err := a.client.do(ctx, a.client.usualCall(eachLeader(groupsTopic)), func(*conn.Conn, *cluster.Topic) error {
			return a.listGroups(ctx, func(g GroupListing) bool {
				known := seen[g.Group]
				seen[g.Group] = true
				return known || yield(g, nil)
			})
		})
		if err != nil {
			yield(GroupListing{}, err)
		}
	}
}

// listGroups asks each coordinator for its groups, and checks that no partition was left out.
func (a *Admin) listGroups(ctx context.Context, each func(GroupListing) bool) error {
	t, err := a.client.cluster.Refresh(ctx, groupsTopic)
	if errors.Is(err, ErrUnknownTopic) {
		return nil
	}
	if err != nil {
		return err
	}
	missing := map[partKey]error{}
	for number := range t.Partitions {
		missing[partKey{groupsTopic, uint32(number)}] =
			ErrPartitionUnavailable.Errorf("its groups cannot be listed, because it has no leader or its leader is changing")
	}
	asked := map[uint32]bool{0: true}
	for number, p := range t.Partitions {
		for cursor := []byte(nil); !asked[p.Leader]; asked[p.Leader] = len(cursor) == 0 {
			page, err := askNode[proto.ListGroupsResponse](ctx, a, p.Leader, &proto.ListGroupsRequest{Cursor: cursor})
			if err != nil {
				return joinPartitions(map[partKey]error{{groupsTopic, uint32(number)}: err})
			}
			for _, g := range page.Groups {
				if !each(GroupListing{Group: g.Group, Kind: g.Kind, State: g.State, Epoch: g.Epoch,
					Members: int(g.Members)}) {
					return nil
				}
			}
			for finished := range coveredBy(page.Coverage) {
				delete(missing, partKey{groupsTopic, finished.Partition})
			}
			cursor = page.Cursor
		}
	}
	return joinPartitions(missing)
}

// DescribeGroup returns a group's members and their partitions.
func (a *Admin) DescribeGroup(ctx context.Context, group string) (GroupDescription, error) {
	response, err := askCoordinator[proto.DescribeGroupResponse](ctx, a.client, group,
		&proto.DescribeGroupRequest{Group: group})
	if err != nil {
		return GroupDescription{}, err
	}
	d := GroupDescription{Group: group, Kind: response.Kind, State: response.State, Epoch: response.Epoch,
		EmptySince: optionalTime(response.EmptySinceMs)}
	for _, m := range response.Members {
		d.Members = append(d.Members, GroupMember{
			ID: m.MemberID, Instance: m.InstanceID, ClientName: m.ClientName, Host: m.Host,
			SessionTimeout:   time.Duration(m.SessionTimeoutMs) * time.Millisecond,
			RebalanceTimeout: time.Duration(m.RebalanceTimeoutMs) * time.Millisecond,
			Heard:            time.Duration(m.HeardMs) * time.Millisecond,
			Partitions:       groupPositions(m.Assignment.Topics), Leaving: groupPositions(m.Leaving),
		})
	}
	return d, nil
}

func groupPositions(topics []proto.AssignedTopic) (positions []GroupPlace) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			positions = append(positions, GroupPlace{Topic: t.Name, TopicID: t.TopicID,
				Partition: p.Partition, OwnerEpoch: p.OwnerEpoch})
		}
	}
	return positions
}

// DeleteGroup deletes a group and its committed offsets. The group must have no members.
func (a *Admin) DeleteGroup(ctx context.Context, group string) error {
	_, err := askCoordinator[proto.DeleteGroupResponse](ctx, a.client, group,
		&proto.DeleteGroupRequest{Group: group})
	return err
}

// DeleteGroupOffsets makes a group leave one topic. It deletes the group's offsets there, and the states of a
// queue group's jobs, including dead jobs. It returns [ErrGroupNotEmpty] if a member subscribes to the topic.
// If a partition stays offline, it deletes the offsets in
// the other partitions and returns [ErrPartitionUnavailable].
func (a *Admin) DeleteGroupOffsets(ctx context.Context, group, topic string) error {
	d, err := ask[proto.DescribeTopicResponse](ctx, a, &proto.DescribeTopicRequest{Name: topic}) // needs no leader
	if err == nil {
		_, err = askCoordinator[proto.DeleteOffsetsResponse](ctx, a.client, group,
			&proto.DeleteOffsetsRequest{Group: group, TopicID: d.TopicID})
	}
	return err
}

// GroupOffsets returns a group's progress in every partition that it has ever owned or committed
// to, sorted by topic and partition. The call waits for elections, and fails with the name of a partition
// that stays unavailable, unless the cluster knows that the group has never used its topic.
func (a *Admin) GroupOffsets(ctx context.Context, group string) ([]GroupOffset, error) {
	return a.GroupOffsetsIn(ctx, group, "")
}

// GroupOffsetsIn is like [Admin.GroupOffsets] for one topic. Only that topic's partitions need to be
// available.
func (a *Admin) GroupOffsetsIn(ctx context.Context, group, topic string) ([]GroupOffset, error) {
	s := survey[proto.FetchOffsetsResult]{admin: a, group: group,
		ask: func(ctx context.Context, node uint32, named []proto.TopicPartition) ([]proto.FetchOffsetsResult, *proto.Coverage, error) {
			request := &proto.FetchOffsetsRequest{Group: group, All: named == nil}
			for _, p := range named {
				request.Items = append(request.Items,
					proto.FetchOffsetsItem{TopicID: p.TopicID, Partition: p.Partition, OwnerEpoch: -1})
			}
			response, err := askNode[proto.FetchOffsetsResponse](ctx, a, node, request)
			if err != nil {
				return nil, nil, err
			}
			return response.Items, response.Coverage, nil
		},
		identify: func(r *proto.FetchOffsetsResult) (proto.TopicPartition, *proto.Error) {
			return proto.TopicPartition{TopicID: r.TopicID, Partition: r.Partition}, &r.Error
		}}
	results, err := s.run(ctx, topic)
	var all []GroupOffset
	for i := range results {
		if o := groupOffset(&results[i]); o.Committed >= 0 || o.OwnerEpoch >= 0 {
			o.Topic = s.names[o.TopicID]
			all = append(all, o)
		}
	}
	return all, err
}

func groupOffset(r *proto.FetchOffsetsResult) GroupOffset {
	o := GroupOffset{TopicID: r.TopicID, Partition: r.Partition, Committed: r.Committed,
		NegativeCommit: r.NegativeCommit, Replaced: r.LastEpoch == 0, Metadata: r.Metadata, OwnerEpoch: r.OwnerEpoch,
		LogStartOffset: r.LogStartOffset, HighWatermark: r.HighWatermark, GapOffsets: r.GapOffsets, Err: r.Error.Err()}
	if r.CommittedMs >= 0 && r.Committed >= 0 {
		o.CommittedAt = time.UnixMilli(r.CommittedMs)
	}
	return o
}

// SeekGroup resets a group's committed offsets in one topic, forward or backward. The group must
// have no members unless force is true, in which case the members are removed first and their late
// commits are rejected.
//
// A group that doesn't exist is created as a consumer group. A queue group must already consume the topic; see
// [Admin.CreateQueue]. It must have no dead jobs before the new offsets, because the reset would delete them.
func (a *Admin) SeekGroup(ctx context.Context, group, topic string, offsets map[uint32]int64,
	force bool) error {
	partitions, err := a.seekableQueue(ctx, group, topic)
	if err != nil {
		return err
	}
	for _, p := range partitions { // each leader checks this too, but the other partitions would already be reset
		if to, sought := offsets[p.Partition]; sought && len(p.DeadPlaces) > 0 && p.DeadPlaces[0].Base < to {
			return ErrInvalidRequest.Errorf(
				"queue group %q has dead jobs before offset %d in partition %d of topic %q, which the reset would delete; requeue or discard them first",
				group, to, p.Partition, topic)
		}
	}
	return a.seek(ctx, group, commitsTo(topic, offsets), force)
}

// PurgeQueue drops a queue group's jobs before the offsets in one topic, including its dead jobs. Otherwise, it is like
// [Admin.SeekGroup].
func (a *Admin) PurgeQueue(ctx context.Context, group, topic string, offsets map[uint32]int64, force bool) error {
	if _, err := a.seekableQueue(ctx, group, topic); err != nil {
		return err
	}
	commits := commitsTo(topic, offsets)
	for i := range commits {
		commits[i].purge = true
	}
	return a.seek(ctx, group, commits, force)
}

func commitsTo(topic string, offsets map[uint32]int64) (commits []commit) {
	for number, offset := range offsets {
		commits = append(commits, commit{key: partKey{topic, number}, owner: math.MaxInt64, offset: offset, epoch: -1})
	}
	return commits
}

// seekableQueue returns a queue group's partitions in a topic, or none for another kind of group. It fails for a queue
// group that doesn't consume the topic. An offset alone would not attach the group, so retention could delete its
// unfinished jobs.
func (a *Admin) seekableQueue(ctx context.Context, group, topic string) ([]QueuePartition, error) {
	switch d, err := a.DescribeGroup(ctx, group); {
	case errors.Is(err, ErrUnknownGroup):
		return nil, nil
	case err != nil || d.Kind != GroupQueue:
		return nil, err
	}
	a = a.Partial() // resetting one partition must work while another is offline
	partitions, err := a.DescribeQueueIn(ctx, group, topic)
	partitions = slices.DeleteFunc(partitions, func(p QueuePartition) bool { return p.Topic != topic })
	if err != nil || len(partitions) > 0 {
		return partitions, err
	}
	if err := a.Missing(); err != nil {
		return nil, err
	}
	return nil, ErrInvalidRequest.Errorf("queue group %q does not consume topic %q; add it first with CreateQueue", group, topic)
}

// seek fences a group, and commits offsets with the new epoch, or with their own if it is lower.
func (a *Admin) seek(ctx context.Context, group string, commits []commit, force bool) error {
	fence, err := askCoordinator[proto.FenceGroupResponse](ctx, a.client, group,
		&proto.FenceGroupRequest{Group: group, Force: force})
	if err != nil {
		return err
	}
	for i := range commits {
		commits[i].owner = min(commits[i].owner, fence.Epoch)
	}
	var failed []error
	for _, o := range a.client.commitOffsets(ctx, group, commits, true) {
		if o.err != nil {
			failed = append(failed, fmt.Errorf("topic %q partition %d: %w", o.key.topic,
				o.key.number, o.err))
		}
	}
	return errors.Join(failed...)
}

// commit is an offset to commit for one partition.
type commit struct {
	key        partKey
	owner      int64
	offset     int64
	epoch      int32
	metadata   string
	noWait     bool // fail at once if there is no leader
	deferrable bool // nobody waits for it, or for the others in its call
	purge      bool // its call is a seek that may drop a queue group's failed jobs
}

// committed is the result of a commit.
type committed struct {
	commit
	at  int64 // the group's committed offset afterward
	err error
}

// byLeader groups items by their partition's leader. Items without a leader fail.
func byLeader[T any](ctx context.Context, c *Client, list []T, key func(T) partKey,
	fail func(T, error)) map[uint32][]T {
	topics := map[string]*cluster.Topic{}
	found := map[uint32][]T{}
	for _, item := range list {
		k := key(item)
		t := topics[k.topic]
		if t == nil {
			var err error
			if t, err = c.cluster.Topic(ctx, k.topic); err != nil {
				fail(item, err)
				continue
			}
			topics[k.topic] = t
		}
		if leader, err := leaderID(t, k.number); err != nil {
			fail(item, err)
		} else {
			found[leader] = append(found[leader], item)
		}
	}
	return found
}

// commitOffsets commits offsets. In a cluster, it waits for missing leaders to be elected.
func (c *Client) commitOffsets(ctx context.Context, group string, commits []commit,
	seek bool) (results []committed) {
	var waiting []committed
	_ = c.do(ctx, c.usualCall(eachLeader("")), func(*conn.Conn, *cluster.Topic) error {
		round, failed := c.commitOnce(ctx, group, commits, seek), map[partKey]error{}
		waiting, commits = nil, nil
		for _, one := range round {
			if !leaderless(one.err) || one.noWait || !c.cluster.Several() {
				results = append(results, one)
				continue
			}
			waiting, commits, failed[one.key] = append(waiting, one), append(commits, one.commit), one.err
		}
		return joinPartitions(failed)
	})
	return append(results, waiting...)
}

// commitOnce sends the commits to all leaders concurrently.
func (c *Client) commitOnce(ctx context.Context, group string, commits []commit,
	seek bool) []committed {
	var mu sync.Mutex
	var results []committed
	done := func(k commit, at int64, err error) {
		mu.Lock()
		defer mu.Unlock()
		results = append(results, committed{k, at, err})
	}
	fail := func(k commit, err error) { done(k, -1, err) }
	leaders := byLeader(ctx, c, commits, func(k commit) partKey { return k.key }, fail)
	var all sync.WaitGroup
	for leader, list := range leaders {
		all.Go(func() {
			request := &proto.CommitOffsetRequest{Group: group, Seek: seek, Deferrable: list[0].deferrable, Purge: list[0].purge}
			var keys []partKey
			for _, k := range list {
				keys = append(keys, k.key)
				t := cmp.Or(c.cluster.Cached(k.key.topic), &cluster.Topic{})
				request.Items = append(request.Items,
					proto.CommitOffsetItem{TopicID: t.ID, Partition: k.key.number,
						OwnerEpoch: k.owner, Offset: k.offset, LastEpoch: k.epoch, Metadata: k.metadata})
			}
			response, err := askAbout[proto.CommitOffsetResponse](ctx, c, commitTarget(leader, list), keys, request)
			for i, k := range list {
				if err != nil {
					fail(k, err)
				} else {
					done(k, response.Items[i].Committed, response.Items[i].Error.Err())
				}
			}
		})
	}
	all.Wait()
	return results
}

// offlineDialWait is enough to reach a nearby node that has returned. A slower attempt continues in the background.
const offlineDialWait = 10 * time.Millisecond

// commitTarget returns the target for a leader's commits. It doesn't wait for a node that hangs if all of its
// partitions are known to be offline.
func commitTarget(leader uint32, commits []commit) target {
	to := brokerWithID(leader)
	if !slices.ContainsFunc(commits, func(k commit) bool { return !k.noWait }) {
		to.connectWait = offlineDialWait
	}
	return to
}
