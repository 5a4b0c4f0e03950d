package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// Admin manages topics, groups, schedules, users and the cluster. It is safe for concurrent use.
//
// Its methods connect on demand and keep trying until their context is done. In a cluster, a method
// that needs a partition's leader waits up to the request timeout for one. A topic change that may
// already have taken effect is never retried automatically; use [Retriable] to decide whether to
// try again.
type Admin struct {
	client *Client
	absent *absences // nil unless this Admin is partial
	stale  bool      // its lists of topics need no controller
}

// staleAdmin returns an Admin for the steps of an application's startup, which must work without a controller. Its
// lists can lack the newest topics.
func (c *Client) staleAdmin() *Admin { return &Admin{client: c, stale: true} }

// TopicCreated describes the topic that [Admin.CreateTopic] created.
type TopicCreated struct {
	Name       string
	ID         TopicID // all zeros with ValidateOnly
	Partitions uint32
	Replicas   uint16
}

// CreateTopic creates a topic. When it returns, the topic is durable and ready to use.
func (a *Admin) CreateTopic(ctx context.Context, spec TopicSpec) (TopicCreated, error) {
	response, err := ask[proto.CreateTopicResponse](ctx, a, &proto.CreateTopicRequest{
		Name: spec.Name, Partitions: spec.Partitions, Replicas: spec.Replicas,
		Configs:      topicConfigs(spec.Config),
		ValidateOnly: spec.ValidateOnly, TimeoutMs: timeoutMs(ctx)})
	if err != nil {
		return TopicCreated{}, err
	}
	return TopicCreated{Name: spec.Name, ID: response.TopicID, Partitions: response.Partitions,
		Replicas: response.Replicas}, nil
}

// DeleteTopic deletes a topic and its messages. When it returns, the deletion is durable and the
// name can be reused.
func (a *Admin) DeleteTopic(ctx context.Context, name string) (TopicID, error) {
	request := &proto.DeleteTopicRequest{Name: name, TimeoutMs: timeoutMs(ctx)}
	response, err := askGuarded[proto.DeleteTopicResponse](ctx, a, request, &request.MetadataEpoch)
	if err != nil {
		return TopicID{}, err
	}
	return response.TopicID, nil
}

// DeleteTopicID deletes the topic with the given ID. It never deletes a newer topic that has the
// same name.
func (a *Admin) DeleteTopicID(ctx context.Context, id TopicID) error {
	request := &proto.DeleteTopicRequest{TopicID: id, TimeoutMs: timeoutMs(ctx)}
	_, err := askGuarded[proto.DeleteTopicResponse](ctx, a, request, &request.MetadataEpoch)
	return err
}

// AlterTopic changes a topic's settings or adds partitions, and returns the new partition count.
// This client's producers can use the new partitions as soon as it returns.
func (a *Admin) AlterTopic(ctx context.Context, name string, change TopicChange) (partitions uint32,
	err error) {
	request := &proto.AlterTopicRequest{
		Name: name, Set: topicConfigs(change.Set), Unset: change.Unset,
		Partitions: change.Partitions, AllowDataLoss: change.AllowDataLoss,
		ValidateOnly: change.ValidateOnly, TimeoutMs: timeoutMs(ctx)}
	response, err := askGuarded[proto.AlterTopicResponse](ctx, a, request, &request.MetadataEpoch)
	if err != nil {
		return 0, err
	}
	if !change.ValidateOnly {
		// The change has succeeded even if this refresh fails. A caller that misses the new
		// partitions refreshes again.
		bound, cancel := context.WithTimeout(ctx, a.client.config.dialTimeout)
		defer cancel()
		_ = a.client.cluster.Expect(bound, name, response.Partitions)
	}
	return response.Partitions, nil
}

// electionWait is how long DescribeTopic waits for a leader before reporting that there is none.
const electionWait = time.Second

// DescribeTopic returns a topic's settings and the state of each partition, as reported by its
// leader. If a leader does not respond, the partition's Err is set. In a cluster, DescribeTopic
// waits only a second for an election, and reports the leader as 0 if none is elected. If you need
// the partitions' offsets, use [Admin.AwaitLeaders].
func (a *Admin) DescribeTopic(ctx context.Context, name string) (d TopicDescription, err error) {
	election, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	_ = a.client.do(election, a.client.usualCall(eachLeader(name)), func(*conn.Conn, *cluster.Topic) error {
		d, err = a.describeTopic(ctx, name)
		return pendingElection(&d, nil)
	})
	return d, err
}

// AwaitLeaders is like [Admin.DescribeTopic], but fails unless the leaders of the given partitions
// respond. If no partitions are given, it needs all of them. It waits up to the request timeout for
// an election, but not for a partition whose only replica is down.
// Partition numbers that the topic doesn't have are ignored.
func (a *Admin) AwaitLeaders(ctx context.Context, name string,
	partitions ...uint32) (d TopicDescription, err error) {
	waited := a.client.do(ctx, a.client.usualCall(eachLeader(name)), func(*conn.Conn, *cluster.Topic) error {
		if d, err = a.describeTopic(ctx, name); err != nil && ctx.Err() != nil {
			return err
		}
		return pendingElection(&d, partitions)
	})
	return d, cmp.Or(waited, err, firstFailure(&d, partitions))
}

// firstFailure returns the error of the first selected partition that has one.
func firstFailure(d *TopicDescription, selected []uint32) error {
	for _, p := range d.Partitions {
		if p.Err != nil && (len(selected) == 0 || slices.Contains(selected, p.Number)) {
			return fmt.Errorf("topic %s partition %d: %w", d.Name, p.Number, p.Err)
		}
	}
	return nil
}

// pendingElection returns the error of a selected partition that may soon have a leader, or nil. That
// includes an only replica that responds but is not serving yet, as it does just after a restart.
func pendingElection(d *TopicDescription, selected []uint32) error {
	for _, p := range d.Partitions {
		pending := electable(&p) || errors.Is(p.Err, ErrNotLeader)
		if pending && (len(selected) == 0 || slices.Contains(selected, p.Number)) {
			return firstFailure(d, []uint32{p.Number})
		}
	}
	return nil
}

// electable reports whether a partition lacks a leader and has another replica that could lead.
func electable(p *PartitionDescription) bool { return leaderless(p.Err) && len(p.Replicas) > 1 }

func (a *Admin) describeTopic(ctx context.Context, name string) (TopicDescription, error) {
	response, err := ask[proto.DescribeTopicResponse](ctx, a, &proto.DescribeTopicRequest{Name: name})
	if err != nil {
		return TopicDescription{}, err
	}
	d := TopicDescription{Name: response.Name, ID: response.TopicID, Replicas: response.Replicas,
		ReceivesDeadLetters: response.ReceivesDeadLetters}
	elsewhere := map[uint32]bool{}
	for i := range response.Partitions {
		p := describePartition(i, &response.Partitions[i])
		d.Partitions = append(d.Partitions, p)
		if response.Partitions[i].Error.Code == proto.CodeNotLeader && p.Leader != 0 {
			elsewhere[p.Leader] = true
		}
	}
	for _, c := range response.Configs {
		d.Config = append(d.Config, ConfigEntry{Key: c.Key, Value: c.Value, Source: c.Source,
			Doc: c.Doc})
	}
	if len(elsewhere) > 0 {
		if _, err := a.client.cluster.Refresh(ctx, name); err != nil { // for the leaders' addresses
			return TopicDescription{}, err
		}
	}
	for leader := range elsewhere {
		theirs, err := askNode[proto.DescribeTopicResponse](ctx, a, leader,
			&proto.DescribeTopicRequest{TopicID: response.TopicID})
		for i := range d.Partitions {
			switch {
			case d.Partitions[i].Leader != leader || d.Partitions[i].Err == nil:
			case err != nil:
				d.Partitions[i].Err = err
			case i < len(theirs.Partitions):
				d.Partitions[i] = describePartition(i, &theirs.Partitions[i])
			}
		}
	}
	for i := range d.Partitions {
		if p := &d.Partitions[i]; electable(p) || errors.Is(p.Err, ErrUnreachable) {
			p.Leader = 0
		}
	}
	return d, nil
}

func describePartition(number int, p *proto.PartitionDescription) PartitionDescription {
	return PartitionDescription{
		TopicPartition: TopicPartition{Number: uint32(number), Leader: p.Leader,
			LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas},
		LogStartOffset: p.LogStartOffset, HighWatermark: p.HighWatermark,
		ActualHighWatermark: cmp.Or(p.ActualHighWatermark, p.HighWatermark),
		LogEndOffset:        p.LogEndOffset, SizeBytes: p.SizeBytes,
		Storage: describeStorage(p.Storage), Shard: describeShard(p.Shard), Err: p.Error.Err(),
	}
}

func describeShard(s *proto.PartitionShard) *PartitionShard {
	if s == nil {
		return nil
	}
	return &PartitionShard{Number: int(s.Number), PartitionLoad: float64(s.PartitionLoadPermille) / 1000}
}

func describeStorage(s *proto.PartitionStorage) *PartitionStorage {
	if s == nil {
		return nil
	}
	d := &PartitionStorage{Verifying: s.Verifying, SealedBytes: s.SealedBytes,
		DamagesTotal: s.DamagesTotal, VerifiedSince: optionalTime(s.VerifiedMs)}
	for _, one := range s.Damages {
		d.Damages = append(d.Damages, StoredDamage{Base: one.Range.BaseOffset,
			Next:  one.Range.NextOffset,
			Found: time.UnixMilli(one.FoundMs), File: one.File, Text: one.Text})
	}
	for _, f := range s.Followers {
		follower := FollowerVerification{Node: f.NodeID}
		for _, r := range f.Damages {
			follower.Damages = append(follower.Damages, StoredDamage{Base: r.BaseOffset, Next: r.NextOffset})
		}
		d.Followers = append(d.Followers, follower)
	}
	return d
}

// VerifyTopic starts rereading a topic's stored data from disk to check it for corruption. The
// check runs before the brokers' background checks and shares their I/O budget. VerifyTopic returns
// one entry per partition once the check is scheduled. [Admin.DescribeTopic] reports its progress
// and any corrupt ranges.
func (a *Admin) VerifyTopic(ctx context.Context, name string) ([]Verification, error) {
	all, err := a.verifyTopic(ctx, name)
	var missed []uint32
	for _, v := range all {
		if leaderless(v.Err) {
			missed = append(missed, v.Partition)
		}
	}
	if len(missed) > 0 {
		if _, err := a.AwaitLeaders(ctx, name, missed...); err == nil {
			return a.verifyTopic(ctx, name)
		}
	}
	return all, err
}

func (a *Admin) verifyTopic(ctx context.Context, name string) ([]Verification, error) {
	response, err := ask[proto.VerifyTopicResponse](ctx, a, &proto.VerifyTopicRequest{Name: name})
	if err != nil {
		return nil, err
	}
	all := make([]Verification, len(response.Partitions))
	elsewhere := map[uint32]nodeResponse[*proto.VerifyTopicResponse]{}
	for i := range response.Partitions {
		all[i] = verification(i, &response.Partitions[i])
		hint := response.Partitions[i].Error.Leader
		if hint == nil || hint.NodeID == 0 {
			continue
		}
		leader, asked := elsewhere[hint.NodeID]
		if !asked {
			if _, leader.err = a.client.cluster.Refresh(ctx, name); leader.err == nil { // for the leader's address
				leader.response, leader.err = askNode[proto.VerifyTopicResponse](ctx, a, hint.NodeID,
					&proto.VerifyTopicRequest{TopicID: response.TopicID})
			}
			elsewhere[hint.NodeID] = leader
		}
		if leader.err != nil {
			all[i].Err = leader.err
		} else if i < len(leader.response.Partitions) {
			all[i] = verification(i, &leader.response.Partitions[i])
		}
	}
	return all, nil
}

func verification(number int, p *proto.VerifyPartition) Verification {
	return Verification{Partition: uint32(number), SealedBytes: p.SealedBytes, Err: p.Error.Err()}
}

// Topics iterates over all topics in name order, fetching them page by page. Topics that are
// created or deleted during the iteration may or may not appear.
func (a *Admin) Topics(ctx context.Context) iter.Seq2[Topic, error] {
	return func(yield func(Topic, error) bool) {
		for page, err := range a.topicPages(ctx) {
			if err != nil {
				yield(Topic{}, err)
				return
			}
			for i := range page.Topics {
				m := &page.Topics[i]
				t, err := Topic{Name: m.Name, ID: m.TopicID}, m.Error.Err()
				if err == nil {
					t.Partitions = make([]TopicPartition, len(m.Partitions))
					for n, p := range m.Partitions {
						t.Partitions[n] = TopicPartition{Number: uint32(n), Leader: p.Leader,
							LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas}
					}
				}
				if !yield(t, err) {
					return
				}
			}
		}
	}
}

// topicPages iterates over the METADATA responses that list all topics. It ends after an error.
func (a *Admin) topicPages(ctx context.Context) iter.Seq2[*proto.MetadataResponse, error] {
	return func(yield func(*proto.MetadataResponse, error) bool) {
		for cursor := []byte(nil); ; {
			page, err := ask[proto.MetadataResponse](ctx, a,
				&proto.MetadataRequest{Selection: proto.TopicSelectionAll, Cursor: cursor, Complete: !a.stale})
			if !yield(page, err) || err != nil || len(page.Cursor) == 0 {
				return
			}
			cursor = page.Cursor
		}
	}
}

// ListTopics collects the results of [Admin.Topics]. It stops at the first error.
func (a *Admin) ListTopics(ctx context.Context) ([]Topic, error) {
	var all []Topic
	for t, err := range a.Topics(ctx) {
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// Broker identifies a broker and the address that clients use to reach it.
type Broker struct {
	NodeID uint32
	Host   string
	Port   uint16
}

// Brokers lists the brokers of the cluster.
func (a *Admin) Brokers(ctx context.Context) ([]Broker, error) {
	response, err := ask[proto.MetadataResponse](ctx, a,
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return nil, err
	}
	var brokers []Broker
	for _, b := range response.Brokers {
		brokers = append(brokers, Broker{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return brokers, nil
}

// BeforeHighWatermark tells [Admin.DeleteRecords] to delete every message that is visible to
// consumers.
const BeforeHighWatermark int64 = -1

// DeleteRecords deletes a partition's messages below an offset and returns the new log start
// offset.
func (a *Admin) DeleteRecords(ctx context.Context, topic string, partition uint32,
	before int64) (logStart int64, err error) {
	response, err := askPartition[proto.DeleteRecordsResponse](ctx, a, topic, partition, func(t *cluster.Topic) proto.Message {
		return &proto.DeleteRecordsRequest{TopicID: t.ID, Partition: partition,
			LeaderEpoch: t.Partitions[partition].LeaderEpoch, BeforeOffset: before, TimeoutMs: timeoutMs(ctx)}
	})
	if err != nil {
		return 0, err
	}
	return response.LogStartOffset, nil
}

func partitionError(topic string, partition uint32, partitions int) error {
	return &proto.Error{Code: proto.CodeInvalidPartition, Limit: uint64(partitions),
		Text: proto.CodeInvalidPartition.Errorf("partition %d of topic %q does not exist; the partition count is %d, so use 0 to %d",
			partition, topic, partitions, partitions-1).Text}
}

// optionalTime converts a response's Unix milliseconds, which are negative if there is no time.
func optionalTime(ms int64) time.Time {
	if ms < 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// timeoutMs returns the broker-side timeout: the context's remaining time, less a margin for the
// response.
func timeoutMs(ctx context.Context) uint32 {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0
	}
	left := time.Until(deadline)
	left -= min(left/10, time.Second)
	return uint32(max(min(left.Milliseconds(), 1<<31-1), 1))
}

// topicConfigs sorts settings by key, so that requests are deterministic.
func topicConfigs(m map[string]string) []proto.TopicConfig {
	var list []proto.TopicConfig
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, proto.TopicConfig{Key: key, Value: m[key]})
	}
	return list
}
