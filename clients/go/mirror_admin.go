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
	t, err := a.client.cluster.Topic(ctx, topic)
	if err == nil && (t.ID != id || int(partition) >= len(t.Partitions) ||
		t.Partitions[partition].Leader == 0) {
		err = ErrNotLeader
	}
	send := func(live *conn.Conn, _ *cluster.Topic) error {
		n, err := sendMirrored(ctx, live, proto.MirrorRequest{TopicID: id, Partition: partition,
			TimeoutMs: timeoutMs(ctx)}, batches[stored:])
		stored += n
		return err
	}
	if err == nil { // the cached leader saves a round trip
		var live *conn.Conn
		if live, err = a.client.cluster.Leader(ctx, cluster.RoleProduce,
			t.Partitions[partition].Leader); err == nil {
			err = send(live, t)
		}
	}
	if leaderless(err) && !errors.Is(err, ErrOverloaded) {
		err = a.withLeader(ctx, topic, partition, send)
	}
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
	for answered := 0; ; answered++ {
		for ; sent < failed && sent-answered < mirrorInFlightMax; sent++ {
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
		if answered == sent {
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
		answer, err := conn.Call[proto.FetchResponse](ctx, live, &proto.FetchRequest{TopicID: t.ID,
			Partition: partition, LeaderEpoch: -1, Offset: offset, LastEpoch: -1, MaxBytes: 1})
		if err == nil && len(answer.Batches) > 0 {
			batch, _, err = proto.NextBatch(answer.Batches)
		}
		return err
	})
	return batch, err
}

// SetGroupOffsets is like [Admin.SeekGroup], but covers several topics and also sets each commit's
// metadata. It uses the fields Topic, Partition, Committed and Metadata. The group must have no
// members.
func (a *Admin) SetGroupOffsets(ctx context.Context, group string, offsets []GroupOffset) error {
	commits := make([]commit, len(offsets))
	for i, o := range offsets {
		commits[i] = commit{key: partKey{o.Topic, o.Partition}, offset: o.Committed, epoch: -1,
			metadata: o.Metadata}
	}
	return a.seek(ctx, group, commits, false)
}
