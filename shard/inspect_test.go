package shard_test

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

var compressingCodecs = []proto.Codec{proto.CodecGzip, proto.CodecSnappy, proto.CodecLZ4, proto.CodecZstd}

// truncatedBatch returns a batch with a correct checksum, whose compressed records are cut short.
func truncatedBatch(n *shardtest.Node, codec proto.Codec) proto.Batch {
	batch := n.Batch(shardtest.BatchSpec{Records: 50, Value: 50, Codec: codec, Producer: -1})
	batch = batch[:len(batch)-20]
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	binary.BigEndian.PutUint32(batch[17:], proto.CRC(batch[21:]))
	return batch
}

func TestAnInvalidCompressedBatchIsRejectedWhateverItsClient(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "compression.validate", "true").Partitions[0].ID
	for _, codec := range compressingCodecs {
		for _, client := range []struct{ kafka, trusted bool }{{false, false}, {true, false}, {true, true}} {
			r := n.ProduceBatch(id, truncatedBatch(n, codec))
			r.RepairTime, r.TrustTime = client.kafka, client.trusted
			shardtest.WantCode(t, n.One(r).Err, proto.CodeCorruptBatch)
		}
	}
}

func TestOnlyAMirrorMayWriteSeveralGzipMembers(t *testing.T) { testSplitRecords(t, proto.CodecGzip) }

func TestOnlyAMirrorMayWriteSeveralLZ4Frames(t *testing.T) { testSplitRecords(t, proto.CodecLZ4) }

// testSplitRecords sends batches whose records are compressed in two pieces.
func testSplitRecords(t *testing.T, codec proto.Codec) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "compression.validate", "true").Partitions[0].ID
	mirror := n.Create("m", 1, "mirror", "true", "compression.validate", "true").Partitions[0].ID
	split := func(at int) proto.Batch {
		batch := n.Batch(shardtest.BatchSpec{Records: 50, Value: 50, Codec: codec, Producer: -1})
		records, _ := proto.Decompress(nil, codec, batch.Records(), 1<<20)
		at = min(at, len(records))
		batch, _ = proto.Compress(batch[:proto.BatchHeaderBytes], codec, records[:at])
		batch, _ = proto.Compress(batch, codec, records[at:])
		binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
		binary.BigEndian.PutUint32(batch[17:], proto.CRC(batch[21:]))
		return batch
	}
	for _, at := range []int{0, 1000, math.MaxInt} {
		for _, kafka := range []bool{false, true} {
			r := n.ProduceBatch(id, split(at))
			r.RepairTime = kafka
			shardtest.WantCode(t, n.One(r).Err, proto.CodeCorruptBatch)
		}
	}
	mustMirror(n, mirror, split(1000))
	if got := len(n.ReadAll(mirror)); got != 50 {
		t.Errorf("read %d of the stored batch's 50 records", got)
	}
}

func TestAMirrorCopiesABatchThatItsSourceDidNotValidate(t *testing.T) {
	n := shardtest.New(t, 1, func(o *port.Options) { o.Metadata.Defaults.CompressionValidate = true })
	id := n.Create("t", 1, "mirror", "true").Partitions[0].ID
	mustMirror(n, id, truncatedBatch(n, proto.CodecGzip))
}

func TestAMirrorValidatesBatchesIfItsTopicAsksForIt(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "mirror", "true", "compression.validate", "true").Partitions[0].ID
	shardtest.WantCode(t, n.One(mirrorRequest(n, id, truncatedBatch(n, proto.CodecGzip))).Err, proto.CodeCorruptBatch)
}

func TestABatchThatConsumersCannotDecompressIsRejectedDespiteFreeMemory(t *testing.T) {
	const budget = 4 * core.DecompressedBytesMax
	pool := memory.NewPool(memory.Plan{Pool: budget, Budgets: [memory.Uses]memory.Size{memory.Decompression: {Max: budget}}})
	n := shardtest.New(t, 1, func(o *port.Options) { o.DecompressBudget = pool.Shared(memory.Decompression) })
	id := n.Create("t", 1, "compression.validate", "true").Partitions[0].ID
	r := n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Value: core.DecompressedBytesMax, Codec: proto.CodecZstd, Producer: -1})
	r.RepairTime, r.TrustTime = true, true
	shardtest.WantCode(t, n.One(r).Err, proto.CodeBatchTooLarge)
}

func TestAShardStopsOnlyAfterRespondingToABatchThatIsBeingChecked(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1, "compression.validate", "true").Partitions[0].ID
	n.Workers[0].Held = true
	n.Ask(n.ProduceRequest(id, shardtest.BatchSpec{Records: 50, Value: 50, Codec: proto.CodecZstd, Producer: -1}))
	n.Machines[0].Stop()
	if n.RunUntilIdle(); n.Machines[0].Stopped() {
		t.Fatal("the shard has stopped while a worker has its batch")
	}
	n.Workers[0].Held = false
	n.Stop()
	responses := n.Responses()
	if len(responses) != 1 {
		t.Fatalf("got %d responses, want 1", len(responses))
	}
	shardtest.WantCode(t, responses[0].Err, proto.CodeShuttingDown)
}
