package shard

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// BenchmarkValidateCompressed measures a worker's CPU time for compression.validate. The messages are JSON of
// about 250 bytes, and a MB is counted before compression.
func BenchmarkValidateCompressed(b *testing.B) {
	for _, codec := range []proto.Codec{proto.CodecGzip, proto.CodecSnappy, proto.CodecLZ4, proto.CodecZstd} {
		for _, messages := range []int{10, 1000} {
			b.Run(fmt.Sprintf("%v/%d", codec, messages), func(b *testing.B) {
				batch, bytes := jsonBatch(b, codec, messages)
				job := inspectJob{batch: batch, validate: true}
				b.ReportAllocs()
				for b.Loop() {
					if job.Run(); job.err != nil {
						b.Fatal(job.err)
					}
				}
				perBatch := float64(b.Elapsed()) / float64(b.N)
				b.ReportMetric(perBatch/float64(messages), "ns/message")
				b.ReportMetric(perBatch/float64(bytes), "ms/MB")
				b.ReportMetric(float64(bytes)/float64(len(batch)), "ratio")
			})
		}
	}
}

// jsonBatch returns a compressed batch, and its size before compression.
func jsonBatch(b *testing.B, codec proto.Codec, messages int) (proto.Batch, int) {
	random := rand.New(rand.NewPCG(1, 2))
	var builder proto.BatchBuilder
	builder.Reset(codec)
	for range messages {
		value := fmt.Appendf(nil, `{"order_id":"%016x","customer":"customer-%d","status":"paid","currency":"EUR","amount":%d,`+
			`"items":[{"sku":"sku-%d","quantity":%d}],"shipping":{"country":"NL","method":"standard"},"created_at":"2026-12-26T09:12:%02d.%03dZ"}`,
			random.Uint64(), random.IntN(10_000), random.IntN(100_000), random.IntN(1000), random.IntN(5), random.IntN(60), random.IntN(1000))
		if err := builder.Append(&proto.Record{Timestamp: 1, Value: value}); err != nil {
			b.Fatal(err)
		}
	}
	bytes := builder.Bytes()
	batch, err := builder.Build()
	if err != nil {
		b.Fatal(err)
	}
	return batch, bytes
}
