package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// This file has the scenarios for producing, fetching and retention.

func everyAcksSettingDelivers(s *scenario) {
	s.createTopic(3, "min.insync.replicas=2")
	reader := s.reader()
	s.expect(reader, s.send(s.admin))
	s.awaitFailover()
	for _, acks := range []kgo.Acks{kgo.AllISRAcks(), kgo.LeaderAck(), kgo.NoAck()} {
		s.expect(reader, s.send(s.client(kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite())))
	}
}

func steadyStreamArrivesOnceAndInOrder(s *scenario) {
	s.createTopic(3)
	reader, faulted := s.reader(), make(chan struct{})
	s.expect(reader, s.send(s.admin))
	go func() {
		s.awaitFault()
		close(faulted)
	}()
	for done := false; !done; {
		select {
		case <-faulted:
			done = true
		default:
		}
		s.expect(reader, s.trickle(time.Second))
	}
}

func largeBatchesPassSmallFetchLimits(s *scenario) {
	s.createTopic(3, "max.message.bytes=20000000")
	large := s.records(s.name, scenarioPartitions)
	for _, r := range large {
		r.Value = make([]byte, 3<<20)
	}
	producer := s.client(kgo.ProducerBatchMaxBytes(4<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	sent := slices.Concat(s.send(producer), s.send(producer, large...), s.send(producer))
	s.awaitFault()
	s.expect(s.reader(kgo.FetchMaxBytes(1000), kgo.FetchMaxPartitionBytes(100)), sent)
	s.expect(s.reader(kgo.FetchMinBytes(20<<20)), sent)
}

func consumerInARackReadsEverything(s *scenario) {
	s.createTopic(3)
	readers := []*kgo.Client{s.reader(kgo.Rack("r1")), s.reader(kgo.Rack("r3"))}
	for round := range 4 {
		if round == 2 {
			s.awaitFault()
		}
		sent := s.send(s.admin)
		for _, reader := range readers {
			s.expect(reader, sent)
		}
	}
}

// sendBatch sends one batch to partition 0, with a record of each age.
func (s *scenario) sendBatch(ages ...time.Duration) (batch []*kgo.Record) {
	for _, age := range ages {
		r := s.records(s.name, 1)[0]
		r.Timestamp, batch = time.Now().Add(-age), append(batch, r)
	}
	return s.send(s.admin, batch...)
}

func (s *scenario) expectOffsetAt(timestamp, want int64) {
	s.Helper()
	if got := s.offsetAt(0, timestamp); got != want {
		s.Errorf("the offset for timestamp %d is %d, want %d", timestamp, got, want)
	}
}

func lookupsFindOldTimestamps(s *scenario) {
	s.createTopic(3)
	sent := s.sendBatch(4*time.Hour, 2*time.Hour, time.Hour, 3*time.Hour)
	s.awaitFailover()
	s.expectOffsetAt(0, sent[0].Offset)
	s.expectOffsetAt(sent[3].Timestamp.UnixMilli(), sent[1].Offset)
	s.expectOffsetAt(maxTimestamp, sent[2].Offset)
	s.expectOffsetAt(time.Now().UnixMilli(), -1)
	s.expectOffsetAt(latestTimestamp, sent[3].Offset+1)
}

func deleteRecordsKeepsTheRestOfABatch(s *scenario) {
	s.createTopic(3)
	sent := s.sendBatch(0, 0, 0, 0)
	s.ask(`DeleteRecords {"Topics":[{"Topic":"$Name","Partitions":[{"Offset":%d}]}]}`, sent[2].Offset)
	s.awaitFailover()
	s.expectOffsetAt(earliestTimestamp, sent[2].Offset)
	s.expectOffsetAt(0, sent[2].Offset)
	s.expect(s.reader(), sent[2:])
}

// A group whose next record was compacted away continues with the one after it.
func compactionKeepsTheLatestValues(s *scenario) {
	s.createTopic(3, "cleanup.policy=compact,delete", "segment.ms=1000", "max.compaction.lag.ms=1000")
	replaced := s.sendBatch(0)[0]
	s.resetTo(replaced)
	kept := append(s.sendBatch(0), s.send(s.admin, &kgo.Record{Topic: s.name, Key: replaced.Key, Value: []byte("new")})...)
	s.await(func() error {
		kept = append(kept, s.trickle(time.Second)...)
		return process.Want(s.offsetAt(0, 0) > replaced.Offset, "the first record has not been compacted")
	})
	s.awaitFault()
	s.expect(s.member(), kept)
}

// A group is reset to the earliest offset, and a batch job plans its range. Both start only after
// that offset's message has expired. Neither may get an error, because that would make it skip to the end.
func replayStartsLate(s *scenario) {
	const retention = 8 * time.Second
	s.create(s.name, scenarioPartitions, 3, "retention.ms=8000")
	s.trickle(retention)
	earliest := s.offsetAt(0, earliestTimestamp)
	s.resetTo(&kgo.Record{Topic: s.name, Offset: earliest})
	sent := s.trickle(retention / 2)
	s.alter(kmsg.ConfigResourceTypeTopic, "retention.ms=3600000") // the outcome must not depend on the consumers' speed
	retained := s.offsetAt(0, earliestTimestamp)
	job := s.client(kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.name: {0: kgo.NewOffset().At(earliest)}}))
	for _, c := range []*kgo.Client{s.member(), job} {
		for ctx, next := s.step(), retained; next <= sent[len(sent)-scenarioPartitions].Offset; {
			records, err := s.poll(ctx, c)
			must(s, err)
			for _, r := range records {
				if r.Partition == 0 && r.Offset > next {
					s.Fatalf("got offset %d, want %d", r.Offset, next)
				} else if r.Partition == 0 {
					next = r.Offset + 1
				}
			}
		}
	}
}

// Retention deletes the log that has the group's commits, the producer's sequences and the leader epoch.
func idleClientsContinueInAnEmptiedTopic(s *scenario) {
	s.createTopic(3)
	member, reader, sent := s.member(), s.reader(), s.send(s.admin)
	s.expect(reader, sent)
	s.consume(member, sent)
	member.Close()
	s.expire(sent)
	s.awaitFault()
	sent = s.send(s.admin)
	s.expect(reader, sent)
	s.expect(s.member(kgo.ConsumeResetOffset(kgo.NoResetOffset().AtEnd())), sent)
}
