package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// ReadBatches returns stored batches, starting with the one that contains an offset. Split them with
// [proto.NextBatch]. It is intended for backup tools; applications should use a [Consumer].
func (a *Admin) ReadBatches(ctx context.Context, topic string, partition uint32,
	offset int64) (batches []byte, err error) {
	const bytesMax = 256 << 10 // the response has one frame
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.FetchResponse](ctx, live, &proto.FetchRequest{TopicID: t.ID,
			Partition: partition, LeaderEpoch: -1, Offset: offset, LastEpoch: -1, MaxBytes: bytesMax})
		if err == nil {
			batches = response.Batches
		}
		return err
	})
	return batches, err
}

// AppendBatch stores a record batch unchanged, including headers that normally only brokers write,
// and returns the offset of its first record. It is intended for restore tools; applications should
// use a [Producer]. The batch may have been stored even if an error is returned.
func (a *Admin) AppendBatch(ctx context.Context, topic string, partition uint32,
	batch proto.Batch) (base int64, err error) {
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) error {
		response, err := conn.Call[proto.ProduceResponse](ctx, live, &proto.ProduceRequest{
			TopicID: t.ID, Partition: partition, LeaderEpoch: -1, Acks: proto.AcksDurable,
			TimeoutMs: timeoutMs(ctx), Batch: batch})
		if err == nil {
			base = response.BaseOffset
		}
		return err
	})
	return base, err
}
