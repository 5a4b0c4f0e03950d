package api

import (
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestDecompressedBatchesShareOneBudget(t *testing.T) {
	d := NewDecompressor(poolWith(memory.APIBatches, 2<<20))
	d.wait = 0
	compressed := batchOf(proto.CodecZstd, &proto.Record{Value: make([]byte, d.batchBytesMax*7/10)})
	held := [][]byte{must(d.Decompress(compressed)), must(d.Decompress(compressed))}
	if _, err := d.Decompress(compressed); !errors.Is(err, proto.CodeOverloaded) {
		t.Errorf("with the budget in use: got %v, want OVERLOADED", err)
	}
	runtime.KeepAlive(held)
	d.wait = time.Minute
	if _, err := d.Decompress(compressed); err != nil {
		t.Errorf("the budget was not returned: %v", err)
	}
}

func batchOf(codec proto.Codec, r *proto.Record) proto.Batch {
	var b proto.BatchBuilder
	b.Reset(codec)
	must(0, b.Append(r))
	return must(b.Build())
}

func TestParsedHeadersCountTowardTheBudget(t *testing.T) {
	for _, codec := range []proto.Codec{proto.CodecNone, proto.CodecGzip} {
		d := NewDecompressor(poolWith(memory.APIBatches, 2<<20))
		withHeaders := func(n int) proto.Batch {
			return batchOf(codec, &proto.Record{Headers: slices.Repeat([]proto.Header{{Key: []byte{}}}, n)})
		}
		if _, err := d.Decompress(withHeaders(100_000)); !errors.Is(err, proto.CodeBatchTooLarge) {
			t.Errorf("%v: got %v for 100,000 headers, want BATCH_TOO_LARGE", codec, err)
		}
		records := must(d.Decompress(withHeaders(10_000)))
		if held := d.budget.Used(); held < 10_000*parsedHeaderBytes {
			t.Errorf("%v: 10,000 headers are counted as %d bytes", codec, held)
		}
		runtime.KeepAlive(records)
	}
}

// produceCompressed creates the topic t with one message that decompresses to 100 KiB.
func produceCompressed(u *user) {
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := must(pulsemq.Connect(u.Context(), u.brokers))
	defer client.Close()
	producer := must(client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionGzip)))
	must(producer.Send(u.Context(),
		&pulsemq.Message{Topic: "t", Value: []byte(strings.Repeat("a", 100<<10))}))
}

func TestABatchThatIsTooLargeIsReportedAndNotSkipped(t *testing.T) {
	t.Parallel()
	u := userOf(t, processtest.Start(t))
	produceCompressed(u)
	u.expect("GET /topics/t/messages", `200 .*"value":"aaa`)
	u.expect(`POST /groups/g/lease {"topic":"t"}`, `200 .*"value":"aaa`)

	small := newUserWith(t, u.brokers,
		pulsemq.ClientDecompressor(NewDecompressor(poolWith(memory.APIBatches, 128<<10)).Decompress))
	small.expect("GET /topics/t/messages", `413 .*at offset 0.*raise memory.limit`)
	small.expect("GET /topics/t/messages/0/0", "413")
}

func TestAJobInABatchThatIsTooLargeKeepsItsAttempt(t *testing.T) {
	t.Parallel()
	u := newUserWith(t, processtest.Start(t).Address,
		pulsemq.ClientDecompressor(NewDecompressor(poolWith(memory.APIBatches, 128<<10)).Decompress))
	produceCompressed(u)
	u.produce("t", "small")
	if job := u.lease("g", "t", 1)[0]; job.Offset != 1 {
		t.Errorf("got job %d, want the one after the large batch", job.Offset)
	}
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":1}`, `413 .*t/0@0 was snoozed.*raise memory.limit`)
	u.await("GET /groups/g/jobs/t/0/0", `200 "state":"retrying".*"attempts":0,`, `200 "state":"in_flight"`)
}

func TestAJobKeepsItsAttemptWhenMemoryIsShort(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	u := newUserWith(t, processtest.Start(t).Address,
		pulsemq.ClientDecompressor(func(b proto.Batch) ([]byte, error) {
			if calls.Add(1) == 1 {
				return nil, pulsemq.ErrOverloaded
			}
			return proto.Decompress(nil, b.Codec(), b.Records(), 1<<20)
		}))
	produceCompressed(u)
	if job := u.lease("g", "t", 1)[0]; job.Attempt != 1 || calls.Load() != 2 {
		t.Errorf("got attempt %d after %d decompressions, want 1 after 2", job.Attempt, calls.Load())
	}
}
