package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// AppendBatch stores a record batch as it is, also with headers that only brokers write, and
// returns the offset of its first record. It is for tools that restore data; programs use a
// Producer. After an error the batch may be stored all the same.
func (a *Admin) AppendBatch(ctx context.Context, topic string, partition uint32,
	batch proto.Batch) (base int64, err error) {
	err = a.withLeader(ctx, topic, partition, func(live *conn.Conn, t *cluster.Topic) error {
		answer, err := conn.Call[proto.ProduceResponse](ctx, live, &proto.ProduceRequest{
			TopicID: t.ID, Partition: partition, LeaderEpoch: -1, Acks: proto.AcksDurable,
			TimeoutMs: timeoutMs(ctx), Batch: batch})
		if err == nil {
			base = answer.BaseOffset
		}
		return err
	})
	return base, err
}
