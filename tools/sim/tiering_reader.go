package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// startReplays starts the clients that read old records: short-lived native and Kafka consumers, and
// lookups by time.
func (r *tieringRun) startReplays() {
	seeker, conns := r.newClient("seeker"), kafkaConns{}
	r.every(400e6, func() bool {
		p := pick(r.world, r.partitions...)
		if p.topic.letters {
			p = r.events.logs[0]
		}
		switch from := r.between(0, p.end); {
		case p.topic.deleted, !p.topic.made:
		case r.chance(3):
			p.lookUp(seeker, from)
		case r.chance(3) && p.strict():
			(&kafkaReplay{tieredPartition: p, client: seeker, conns: conns, next: from}).fetch()
		default:
			p.replay(from)
		}
		return !r.calm
	})
}

// newReplay returns a consumer that counts its cold reads.
func (p *tieredPartition) newReplay(from int64) *reader {
	k := p.run.newReader(p.history)
	k.next, k.take = from, func(b proto.Batch) {
		if p.shown(b); p.cold(b.BaseOffset()) {
			if p.run.count(eventColdRead); p.run.options.MemoryBytes == tinyMemoryBytes {
				p.run.count(eventTinyCacheRead)
			}
		}
	}
	return k
}

// replay reads from an offset for a second, or up to the end.
func (p *tieredPartition) replay(from int64) {
	r, k := p.run, p.newReplay(from)
	k.anyReplica = r.chance(4)
	read, until := pick(r.world, k.fetch, k.subscribe), r.clock.monotonic+1e9
	r.every(20e6, func() bool {
		if k.next >= p.end || r.clock.monotonic > until {
			k.disconnect()
			return false
		}
		read()
		return true
	})
}

// lookUp searches for the timestamp of the batch at an offset.
func (p *tieredPartition) lookUp(k *client, offset int64) {
	wanted, to := p.at[offset], k.leaderOf(p.history)
	if wanted == nil || to == nil || p.topic.compacted {
		return
	}
	timestamp := wanted.batch.MaxTimestamp()
	to.ask(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: p.topic.id, Partition: p.number,
		LeaderEpoch: -1, Kind: proto.OffsetKindTimestamp, TimestampMs: timestamp}}},
		func(m proto.Message, e *proto.Error) {
			if response, ok := m.(*proto.ListOffsetsResponse); !ok {
				k.missed(p.history, "a lookup by time", e)
			} else if item := &response.Items[0]; item.Error.Failed() {
				k.missed(p.history, "a lookup by time", &item.Error)
			} else {
				p.checkLookup(wanted, item.Offset)
			}
		})
}

// checkLookup checks that a lookup has found the first record that is as new as a batch's last one.
func (p *tieredPartition) checkLookup(wanted *sentBatch, found int64) {
	if p.followLeader(); p.cold(found) {
		p.run.count(eventColdLookup)
	}
	timestamp, before := wanted.batch.MaxTimestamp(), found
	if b := p.at[found]; b != nil && b.batch.MaxTimestamp() < timestamp {
		p.fail("a lookup of time %d finds offset %d, which is older", timestamp, found)
	}
	if found < 0 { // an open transaction may hide the batch
		return
	}
	for offset := max(int64(p.start), p.trimAsked); offset < before; offset++ {
		if b := p.at[offset]; b != nil && offset == b.base+b.span-1 && b.batch.MaxTimestamp() >= timestamp {
			p.fail("a lookup of time %d finds offset %d, and skips %v at %d", timestamp, found, b, b.base)
		}
	}
}

// kafkaReplay is a Kafka consumer of committed records. It stops at the end or at the first error.
type kafkaReplay struct {
	*tieredPartition
	client *client
	conns  kafkaConns
	next   int64
	busy   bool
	code   int16 // of the last response
}

func (k *kafkaReplay) fetch() {
	r, conn := k.run, k.conns.to(k.client.leaderOf(k.history))
	if conn == nil || k.busy {
		return
	}
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset = int32(k.number), k.next
	wanted.PartitionMaxBytes = pick[int32](r.world, 1000, 512<<10)
	m := kmsg.NewPtrFetchRequest()
	m.Version, m.MinBytes, m.MaxWaitMillis, m.IsolationLevel = 12, 1, r.random.Int32N(200), 1
	m.Topics = []kmsg.FetchRequestTopic{{Topic: k.topic.name, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	k.busy = true
	conn.ask(m, requestTime, func(m kmsg.Response) {
		if k.busy = false; m == nil {
			return
		}
		got := &m.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		switch k.code = got.ErrorCode; k.code {
		case 0:
			if from := k.next; k.read(got.RecordBatches) > from && k.next < k.end {
				k.fetch()
			}
		case kafkaOffsetOutOfRange:
			if k.followLeader(); k.next >= max(int64(k.start), k.trimAsked) {
				k.fail("lost: a Kafka consumer is out of range at %d, and the log starts at %d", k.next, k.start)
			}
			k.next = int64(k.start)
		case kafkaCorrupt:
			if !r.plan.diskFaults && !r.plan.flips {
				k.fail("a Kafka consumer is told that offset %d is corrupt", k.next)
			}
		default:
			k.client.missed(k.history, "a Kafka consumer", nativeError(k.code))
		}
	})
}

// read checks a response's batches, and returns the new position.
func (k *kafkaReplay) read(response []byte) int64 {
	batches, control := cutControlBatch(response)
	take := func(b proto.Batch) {
		skippedTo := b.BaseOffset()
		if isControl(b) || len(k.shown(b)) == 0 {
			skippedTo = b.NextOffset()
		}
		if !k.skip(k.next, skippedTo) {
			k.fail("lost: a Kafka consumer skips offsets [%d, %d)", k.next, skippedTo)
		}
		if k.next = max(k.next, b.NextOffset()); k.cold(b.BaseOffset()) {
			k.run.count(eventColdKafkaRead)
		}
	}
	if k.eachBatch(batches, take); control != nil {
		take(control)
	}
	return k.next
}

// replayToEnd has a subscriber or a Kafka consumer read the whole partition.
func (p *tieredPartition) replayToEnd() {
	r, k := p.run, p.newReplay(0)
	read, next := k.subscribe, &k.next
	if r.chance(2) {
		kafka := &kafkaReplay{tieredPartition: p, client: k.client, conns: kafkaConns{}}
		read, next = kafka.fetch, &kafka.next
	}
	r.await(clusterHealTime, func() string {
		if *next >= p.end {
			return ""
		}
		read()
		return fmt.Sprintf("a replay of %v is at %d of %d; last error: %v", p.history, *next, p.end, p.lastError)
	})
	k.disconnect()
}
