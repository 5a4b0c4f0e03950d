package pulsemq

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
)

// BenchmarkGroupHandle handles 100-byte messages. The handlers that send use a broker that stores nothing.
func BenchmarkGroupHandle(b *testing.B) {
	for name, partitions := range map[string]uint32{"no-op": 0, "send-to-1": 1, "send-to-8": 8} {
		b.Run(name, func(b *testing.B) {
			c := fakebroker.New(1)
			defer c.Close()
			c.Create("t", 1)
			c.Create("out", 8)
			c.SetFault(new(bubble).respond)
			values := slices.Repeat([]string{string(make([]byte, 100))}, 1000)
			for range b.N/len(values) + 1 {
				store(c, "t", 0, 1, CompressionNone, values...)
			}
			g, groupErr := connect(b, c).NewGroupConsumer("g", GroupTopics("t"))
			p, err := connect(b, c, sink(b, c)).NewProducer()
			if err := errors.Join(groupErr, err); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			b.ResetTimer()
			err = g.Handle(b.Context(), func(ctx context.Context, r *Record) error {
				if r.Offset == int64(b.N) {
					return io.EOF
				}
				if partitions == 0 {
					return nil
				}
				return p.SendAsync(ctx, &Message{Topic: "out", Partition: PartitionNumber(uint32(r.Offset) % partitions), Value: r.Value}, nil)
			})
			if !errors.Is(err, io.EOF) {
				b.Fatal(err)
			}
			if err := errors.Join(p.Close(b.Context()), g.Close(b.Context())); err != nil {
				b.Fatal(err)
			}
		})
	}
}
