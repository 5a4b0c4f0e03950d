package pulsemq

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// These methods are for tools that mirror topics from another cluster, such as pulsectl mirror.

// mirrorInFlightMax limits the batches of one call that wait for a response.
const mirrorInFlightMax = 512

// MirrorBatches appends consecutive batches to a topic that has the setting mirror=true, and
// preserves their offsets. It fails if the topic no longer has the given ID. It returns how many
// batches were acknowledged before the first error. Repeating a call is safe, because the broker
// ignores offsets that it already has. After an error, the batches may still be read, so the caller
// must not modify them.
func (a *Admin) MirrorBatches(ctx context.Context, topic string, id TopicID, partition uint32,
	batches []proto.Batch) (stored int, err error) {
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, _ *cluster.Topic) error {
		n, err := sendMirrored(ctx, live, proto.MirrorRequest{TopicID: id, Partition: partition,
			TimeoutMs: timeoutMs(ctx)}, batches[stored:])
		stored += n
		return err
	})
	return stored, err
}

// sendMirrored pipelines batches on one connection, and stops at the first that fails.
func sendMirrored(ctx context.Context, live *conn.Conn, head proto.MirrorRequest,
	batches []proto.Batch) (stored int, err error) {
	type result struct {
		index int
		err   error
	}
	results := make(chan result, mirrorInFlightMax)
	sent, failed := 0, len(batches) // failed is the index of the first batch with an error
	for responded := 0; ; responded++ {
		for ; sent < failed && sent-responded < mirrorInFlightMax; sent++ {
			index := sent
			if e := live.Start(&conn.Request{Message: &head, Bulk: batches[index],
				Done: func(_ []byte, err error) bool {
					results <- result{index, err}
					return false
				}}); e != nil {
				failed, err = index, e
				break
			}
		}
		if responded == sent {
			return failed, err
		}
		select {
		case r := <-results:
			if r.err != nil && r.index < failed {
				failed, err = r.index, r.err
			}
		case <-ctx.Done():
			return 0, fmt.Errorf("pulsemq: %s has not acknowledged the mirrored batches: %w",
				live.Address, ctx.Err())
		}
	}
}

// ReadBatch returns the stored batch that contains an offset, or else the next one. It returns nil if
// there is none.
func (a *Admin) ReadBatch(ctx context.Context, topic string, partition uint32,
	offset int64) (batch proto.Batch, err error) {
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.FetchResponse](ctx, live, &proto.FetchRequest{TopicID: t.ID,
			Partition: partition, LeaderEpoch: -1, Offset: offset, LastEpoch: -1, MaxBytes: 1})
		if err == nil && len(response.Batches) > 0 {
			batch, _, err = proto.NextBatch(response.Batches)
		}
		return err
	})
	return batch, err
}

// ReadGroupOffsets is like [Admin.GroupOffsets] for the given partitions, by topic. It doesn't list
// the cluster's topics. Committed and OwnerEpoch are -1 in a partition that the group has never used.
func (a *Admin) ReadGroupOffsets(ctx context.Context, group string,
	partitions map[string][]uint32) (all []GroupOffset, _ error) {
	var keys []partKey
	for topic, numbers := range partitions {
		for _, number := range numbers {
			keys = append(keys, partKey{topic, number})
		}
	}
	err := a.client.do(ctx, a.client.usualCall(eachLeader("")), func(*conn.Conn, *cluster.Topic) error {
		all = nil
		failed := map[partKey]error{}
		leaders := byLeader(ctx, a.client, keys, func(k partKey) partKey { return k },
			func(k partKey, err error) { failed[k] = err })
		for leader, list := range leaders {
			offsets, err := a.readOffsetsFrom(ctx, leader, group, list)
			for i, k := range list {
				if err != nil {
					failed[k] = err
				} else if offsets[i].Err != nil {
					failed[k] = offsets[i].Err
				}
			}
			all = append(all, offsets...)
		}
		return joinPartitions(failed)
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// readOffsetsFrom reads a group's offsets in partitions that one broker leads.
func (a *Admin) readOffsetsFrom(ctx context.Context, leader uint32, group string,
	keys []partKey) ([]GroupOffset, error) {
	request := &proto.FetchOffsetsRequest{Group: group}
	for _, k := range keys {
		t, err := a.client.cluster.Topic(ctx, k.topic)
		if err != nil {
			return nil, err
		}
		request.Items = append(request.Items, proto.FetchOffsetsItem{TopicID: t.ID, Partition: k.number, OwnerEpoch: -1})
	}
	response, err := askAbout[proto.FetchOffsetsResponse](ctx, a.client, brokerWithID(leader), keys, request)
	if err != nil {
		return nil, err
	}
	offsets := make([]GroupOffset, len(keys))
	for i, k := range keys {
		offsets[i] = groupOffset(&response.Items[i])
		offsets[i].Topic = k.topic
	}
	return offsets, nil
}

// ReplaceGroupOffsets stores results of [Admin.ReadGroupOffsets] in which the caller has changed
// Committed and Metadata. The group must have no members. A partition fails with [ErrStaleEpoch] if
// a seek or a takeover by a consumer has happened since it was read. A commit alone is not detected,
// so the offset of a consumer that commits and leaves in between can be set back. Unlike with
// [Admin.SeekGroup], an offset at the log start is not a reset, and doesn't follow retention.
// If Committed is -1, it stores NegativeCommit.
func (a *Admin) ReplaceGroupOffsets(ctx context.Context, group string, offsets []GroupOffset) error {
	return a.seek(ctx, group, replacements(offsets), false)
}

// ForceGroupOffsets is like [Admin.ReplaceGroupOffsets], but first removes the group's members. They rejoin by
// themselves.
func (a *Admin) ForceGroupOffsets(ctx context.Context, group string, offsets []GroupOffset) error {
	return a.seek(ctx, group, replacements(offsets), true)
}

func replacements(offsets []GroupOffset) []commit {
	commits := make([]commit, len(offsets))
	for i, o := range offsets {
		// A seek needs a higher epoch than the partition has, and each of those events raises that epoch.
		// No leader has epoch 0. It means "unknown", like -1, which would make a seek to the log start a reset.
		commits[i] = commit{key: partKey{o.Topic, o.Partition}, owner: o.OwnerEpoch + 1, offset: o.Committed,
			epoch: 0, metadata: o.Metadata}
		if o.Committed < 0 && o.NegativeCommit < 0 {
			commits[i].offset = o.NegativeCommit
		} else if o.Committed < 0 {
			commits[i].epoch = -1 // the broker rejects this, instead of taking it for a negative commit
		}
	}
	return commits
}

// CallLeader sends a request of the native protocol to a partition's leader, and decodes its response. The
// request function gets the topic's ID. It is called again for each retry, so the request must be idempotent.
func (a *Admin) CallLeader(ctx context.Context, topic string, partition uint32,
	request func(TopicID) proto.Message, response proto.Message) error {
	return a.client.txWrite(ctx, partKey{topic, partition}, func(live *conn.Conn, t *cluster.Topic) error {
		raw, err := conn.Call[rawResponse](ctx, live, request(t.ID))
		if err != nil {
			return err
		}
		return response.Decode(raw.payload)
	})
}

// rawResponse keeps a response's payload. Only its Decode method may be called.
type rawResponse struct {
	proto.Message
	payload []byte
}

func (r *rawResponse) Decode(payload []byte) error {
	r.payload = payload
	return nil
}

// CanImport reports whether the cluster accepts the states of jobs and scheduled messages from another
// cluster. That needs feature level 10.
func (a *Admin) CanImport(ctx context.Context) (bool, error) {
	_, err := ask[proto.ImportScheduledResponse](ctx, a, &proto.ImportScheduledRequest{})
	if errors.Is(err, ErrUnknownCommand) || errors.Is(err, ErrUnsupportedVersion) {
		return false, nil
	}
	return err == nil, err
}
