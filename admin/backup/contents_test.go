package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// generatedTopics have the generated contents. The last one is a work queue with one partition.
var generatedTopics = []string{"events", "table", "jobs"}

// createGenerated creates the generated topics, without contents.
func (b *broker) createGenerated() {
	b.t.Helper()
	for _, topic := range generatedTopics {
		spec := pulsemq.TopicSpec{Name: topic, Partitions: 1, Config: pairs([]string{"retention.ms=9d"})}
		if topic == "events" {
			spec.Partitions = 2
		} else if topic == "table" { // nothing is compacted during a test
			spec.Config = pairs([]string{"cleanup.policy=compact", "min.compaction.lag.ms=1d"})
		}
		_, err := b.CreateTopic(b.ctx, spec)
		must(b.t, err)
	}
	b.addQueueGroup("jobs", "workers")
}

// generate adds messages, gaps, offsets and the states of jobs. Only the first call for a backup may trim, because a
// backup keeps the messages that are deleted later.
func (b *broker) generate(random *rand.Rand, trims bool) {
	b.t.Helper()
	codecs := []pulsemq.Compression{pulsemq.CompressionNone, pulsemq.CompressionGzip, pulsemq.CompressionZstd}
	producer, err := b.client.NewProducer(pulsemq.ProducerCompression(codecs[random.IntN(len(codecs))]))
	must(b.t, err)
	message := func(topic string) *pulsemq.Message {
		return &pulsemq.Message{Topic: topic, Key: fmt.Append(nil, random.IntN(9)), Timestamp: time.UnixMilli(1 + random.Int64N(1e12)),
			Value: []byte(strings.Repeat("v", random.IntN(200))), Headers: []pulsemq.Header{{Key: "h"}}[:random.IntN(2)]}
	}
	errAbort := errors.New("abort")
	for range 10 + random.IntN(10) {
		switch m := message(generatedTopics[random.IntN(2)]); random.IntN(6) {
		case 0:
			outcome := []error{nil, errAbort}[random.IntN(2)]
			if err := b.client.Transact(b.ctx, func(tx *pulsemq.Tx) error {
				// The SDK would drop a small aborted transaction before the broker gets it.
				m.Value = make([]byte, 200_000)
				return errors.Join(tx.Send(m), tx.Send(m), outcome)
			}); !errors.Is(err, outcome) {
				b.t.Fatalf("the transaction ended with %v, want %v", err, outcome)
			}
		case 1:
			m.DeliverAt = time.Now().Add(time.Hour)
			must(b.t, producer.SendAsync(b.ctx, m, nil))
		case 2: // a duplicate leaves a gap
			m.ID, m.ExpiresAt = fmt.Sprint(random.IntN(3)), time.Now().Add(time.Hour)
			fallthrough
		default:
			for range 1 + random.IntN(3) {
				must(b.t, producer.SendAsync(b.ctx, m, nil))
			}
		}
	}
	jobs := 3 + random.IntN(5)
	for range jobs {
		must(b.t, producer.SendAsync(b.ctx, message("jobs"), nil))
	}
	must(b.t, producer.Close(b.ctx))
	b.work(random, random.IntN(jobs))
	d, err := b.DescribeTopic(b.ctx, "events")
	must(b.t, err)
	for _, p := range d.Partitions {
		if trims {
			p.LogStartOffset, err = b.DeleteRecords(b.ctx, "events", p.Number, random.Int64N(p.HighWatermark/2+1))
			must(b.t, err)
		}
		offset := p.LogStartOffset + random.Int64N(p.HighWatermark-p.LogStartOffset+1)
		must(b.t, b.SeekGroup(b.ctx, "readers", "events", map[uint32]int64{p.Number: offset}, false))
	}
}

// work makes the group "workers" finish, retry or reject some jobs.
func (b *broker) work(random *rand.Rand, jobs int) {
	b.t.Helper()
	worker, err := b.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand())
	must(b.t, err)
	for range jobs {
		job, err := worker.Poll(b.ctx)
		must(b.t, err)
		switch random.IntN(3) {
		case 0:
			must(b.t, job.Ack().Wait(b.ctx))
		case 1:
			must(b.t, job.Nack(time.Hour, "later").Wait(b.ctx))
		default:
			must(b.t, job.Reject("invalid").Wait(b.ctx))
		}
	}
	must(b.t, worker.Close(b.ctx))
}

// contents describes all that a restore of some topics must reproduce, except their dead-letter topics.
func (b *broker) contents(topics ...string) string {
	b.t.Helper()
	var text strings.Builder
	for _, topic := range topics {
		d, err := b.AwaitLeaders(b.ctx, topic)
		must(b.t, err)
		settings := ownSettings(&d)
		maps.DeleteFunc(settings, func(key, _ string) bool { return strings.HasPrefix(key, "dead.letter.") })
		fmt.Fprintln(&text, topic, settings)
		for _, p := range d.Partitions {
			fmt.Fprintln(&text, "partition", p.Number, p.LogStartOffset, p.ActualHighWatermark)
			must(b.t, b.job("").consume(b.ctx, partitionName{topic, p.Number}, p.LogStartOffset, false, func(_, _ int64) {},
				func(r *pulsemq.Record) error {
					fmt.Fprintf(&text, "%d %d %q %.20q %d %q\n", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, len(r.Value), r.Headers)
					return nil
				}))
		}
		scheduled, err := b.DescribeScheduled(b.ctx, topic, batchRecords, nil)
		must(b.t, err)
		for _, m := range scheduled.Messages {
			fmt.Fprintf(&text, "scheduled %d %q\n", m.DeliverAt.UnixMilli(), m.Key)
		}
		if topic == "events" {
			offsets, err := b.GroupOffsetsIn(b.ctx, "readers", topic)
			must(b.t, err)
			for _, o := range offsets {
				fmt.Fprintln(&text, "offset", o.Partition, o.Committed)
			}
		} else if topic == "jobs" {
			b.describeJobs(&text, d.Partitions[0].HighWatermark)
		}
	}
	return text.String()
}

func (b *broker) describeJobs(text *strings.Builder, end int64) {
	b.t.Helper()
	s, err := jobstate.Native(b.Admin, "jobs", 0, processtest.Patience).Export(b.ctx, "workers")
	if must(b.t, err); s == nil {
		return
	}
	fmt.Fprintln(text, "archived", s.Archived)
	for offset := range end {
		state, attempts := proto.JobRangeStateWaiting, uint16(0)
		if offset < s.Levels[0].Next {
			state = proto.JobRangeStateFinished
		}
		for _, r := range s.Levels[0].Jobs {
			if r.BaseOffset <= offset && offset < r.NextOffset {
				state, attempts = r.State, r.Attempts
			}
		}
		fmt.Fprintln(text, "job", offset, state, attempts)
	}
}

// wantRestored restores a backup into a broker without topics, compares the contents, and deletes the topics again.
func (b *broker) wantRestored(dir, want string, topics ...string) {
	b.t.Helper()
	_, err := b.job(dir).Verify(b.ctx)
	must(b.t, err)
	_, err = b.job(dir).Restore(b.ctx)
	must(b.t, err)
	if got := b.contents(topics...); got != want {
		b.t.Fatalf("the restored topics have\n%s\nwant\n%s", got, want)
	}
	b.clear()
}

// clear deletes all topics, and the settings of all groups.
func (b *broker) clear() {
	b.t.Helper()
	groups, err := b.ConfiguredQueues(b.ctx)
	must(b.t, err)
	for _, group := range groups {
		must(b.t, b.AlterQueue(b.ctx, group, pulsemq.QueueChange{Unset: []string{deadLetterKey}, AllowDataLoss: true}))
	}
	names, err := b.job("").topicNames(b.ctx)
	must(b.t, err)
	for _, name := range names {
		b.alter(name, deadLetterKey+"=")
	}
	for _, name := range names {
		must(b.t, b.delete(name))
	}
}
