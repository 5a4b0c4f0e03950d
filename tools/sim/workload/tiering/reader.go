package tiering

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startReplays starts the clients that read old records: short-lived native and Kafka consumers, and
// lookups by time.
func (r *Run) startReplays() {
	seeker, conns := r.NewClient("seeker"), client.KafkaConns{}
	r.Every(400e6, func() bool {
		p := world.Pick(r.World, r.partitions...)
		if p.Topic.DeadLetters {
			p = r.events.logs[0]
		}
		switch from := r.Between(0, p.End); {
		case p.Topic.Deleted, !p.Topic.Created:
		case r.Chance(3):
			p.lookUp(seeker, from)
		case r.Chance(3) && p.Strict():
			(&kafkaReplay{tieredPartition: p, client: seeker, conns: conns, next: from}).fetch()
		default:
			p.replay(from)
		}
		return !r.Calm
	})
}

// newReplay returns a consumer that counts its cold reads.
func (p *tieredPartition) newReplay(from int64) *client.Consumer {
	k := p.run.NewConsumer(p.History)
	k.Next, k.Take = from, func(b proto.Batch) {
		if p.Observed(b); p.cold(b.BaseOffset()) {
			if p.run.Count(eventColdRead); p.run.options.MemoryBytes == tinyMemoryBytes {
				p.run.Count(eventTinyCacheRead)
			}
		}
	}
	return k
}

// replay reads from an offset for a second, or up to the end.
func (p *tieredPartition) replay(from int64) {
	r, k := p.run, p.newReplay(from)
	k.AnyReplica = r.Chance(4)
	read, until := world.Pick(r.World, k.Fetch, k.Subscribe), r.Clock.Elapsed+1e9
	r.Every(20e6, func() bool {
		if k.Next >= p.End || r.Clock.Elapsed > until {
			k.Disconnect()
			return false
		}
		read()
		return true
	})
}

// lookUp searches for the timestamp of the batch at an offset.
func (p *tieredPartition) lookUp(k *client.Client, offset int64) {
	wanted, to := p.At[offset], k.LeaderOf(p.History)
	if wanted == nil || to == nil || p.Topic.Compacted {
		return
	}
	timestamp := wanted.Data.MaxTimestamp()
	to.Request(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: p.Topic.ID, Partition: p.Number,
		LeaderEpoch: -1, Kind: proto.OffsetKindTimestamp, TimestampMs: timestamp}}},
		func(m proto.Message, e *proto.Error) {
			if response, ok := m.(*proto.ListOffsetsResponse); !ok {
				k.HandleError(p.History, "a lookup by time", e)
			} else if item := &response.Items[0]; item.Error.Failed() {
				k.HandleError(p.History, "a lookup by time", &item.Error)
			} else {
				p.checkLookup(wanted, item.Offset)
			}
		})
}

// checkLookup checks that a lookup has found the first record that is as new as a batch's last one.
func (p *tieredPartition) checkLookup(wanted *client.Batch, found int64) {
	if p.followLeader(); p.cold(found) {
		p.run.Count(eventColdLookup)
	}
	timestamp, before := wanted.Data.MaxTimestamp(), found
	if b := p.At[found]; b != nil && b.Data.MaxTimestamp() < timestamp {
		p.Fail("a lookup of time %d finds offset %d, which is older", timestamp, found)
	}
	if found < 0 { // an open transaction may hide the batch
		return
	}
	for offset := max(int64(p.start), p.TrimAsked); offset < before; offset++ {
		if b := p.At[offset]; b != nil && offset == b.Base+b.Span-1 && b.Data.MaxTimestamp() >= timestamp {
			p.Fail("a lookup of time %d finds offset %d, and skips %v at %d", timestamp, found, b, b.Base)
		}
	}
}

// kafkaReplay is a Kafka consumer of committed records. It stops at the end or at the first error.
type kafkaReplay struct {
	*tieredPartition
	client *client.Client
	conns  client.KafkaConns
	next   int64
	busy   bool
	code   int16 // of the last response
}

func (k *kafkaReplay) fetch() {
	r, conn := k.run, k.conns.To(k.client.LeaderOf(k.History))
	if conn == nil || k.busy {
		return
	}
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset = int32(k.Number), k.next
	wanted.PartitionMaxBytes = world.Pick[int32](r.World, 1000, 512<<10)
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MinBytes, m.MaxWaitMillis, m.IsolationLevel = 12, 1, r.Random.Int32N(200), 1
	m.Topics = []kmsg.FetchRequestTopic{{Topic: k.Topic.Name, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	k.busy = true
	conn.Request(m, client.RequestTime, func(m kmsg.Response) {
		if k.busy = false; m == nil {
			return
		}
		got := &m.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		switch k.code = got.ErrorCode; k.code {
		case 0:
			if from := k.next; k.read(got.RecordBatches) > from && k.next < k.End {
				k.fetch()
			}
		case client.KafkaOffsetOutOfRange:
			if k.followLeader(); k.next >= max(int64(k.start), k.TrimAsked) {
				k.Fail("lost: a Kafka consumer is out of range at %d, and the log starts at %d", k.next, k.start)
			}
			k.next = int64(k.start)
		case client.KafkaCorrupt:
			if !r.Plan.Flips {
				k.Fail("a Kafka consumer is told that offset %d is corrupt", k.next)
			}
		default:
			k.client.HandleError(k.History, "a Kafka consumer", client.NativeError(k.code))
		}
	})
}

// read checks a response's batches, and returns the new position.
func (k *kafkaReplay) read(response []byte) int64 {
	batches, control := client.CutControlBatch(response)
	take := func(b proto.Batch) {
		skippedTo := b.BaseOffset()
		if client.IsControl(b) || len(k.Observed(b)) == 0 {
			skippedTo = b.NextOffset()
		}
		if !k.Skip(k.next, skippedTo) {
			k.Fail("lost: a Kafka consumer skips offsets [%d, %d)", k.next, skippedTo)
		}
		if k.next = max(k.next, b.NextOffset()); k.cold(b.BaseOffset()) {
			k.run.Count(eventColdKafkaRead)
		}
	}
	if k.EachBatch(batches, take); control != nil {
		take(control)
	}
	return k.next
}

// replayToEnd has a subscriber or a Kafka consumer read the whole partition.
func (p *tieredPartition) replayToEnd() {
	r, k := p.run, p.newReplay(0)
	read, next := k.Subscribe, &k.Next
	if r.Chance(2) {
		kafka := &kafkaReplay{tieredPartition: p, client: k.Client, conns: client.KafkaConns{}}
		read, next = kafka.fetch, &kafka.next
	}
	r.Await(world.HealTime, func() string {
		if *next >= p.End {
			return ""
		}
		read()
		return fmt.Sprintf("a replay of %v is at %d of %d; last error: %v", p.History, *next, p.End, p.LastError)
	})
	k.Disconnect()
}
