package everyday

import (
	"context"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

const (
	// With 20 ms of work per poll, this many messages per poll keep up with 5,000 a second.
	messagesPerPollMin = 100
	// Downloads per delivered message. A case's messages have the same size, so this is also the ratio of bytes.
	downloadsMax = 1.2
	// The memory of a stalled consumer, as a multiple of its buffer.
	retainedMax = 2.0
	// The bytes that a quiet partition waits for, as a multiple of the fetch size. It may wait for the current turn
	// and the next, and each may exceed the fetch size by a response.
	turnsMax = 4.0
	// The chances to commit that a group gets at the end of the log.
	idleCommitsMax = 60
)

// pollAll passes each poll to handle, and checks the polls' average size. It stops once a limit is out of reach.
func (t *trial) pollAll(handle func(line.Messages)) {
	total := t.unread.count()
	// A poll may be limited to one partition and to one fetch.
	want := max(1, min(messagesPerPollMin, total/t.partitions/2, t.fetchBytes/t.valueBytes))
	polls := 0
	for t.unread.count() > 0 && polls <= total/want && float64(t.downloaded()) <= 2*downloadsMax*float64(total) {
		handle(t.poll())
		polls++
	}
	average := float64(t.delivered) / float64(polls)
	t.report("per_poll=%.1f", average)
	if polls > total/want {
		t.fail("a poll returned %.1f messages on average, want at least %d", average, want)
	}
	if t.unread.count() > 0 {
		t.fatal("stopped after %d of %d messages, when the consumer had downloaded %d", t.delivered, total, t.downloaded())
	}
}

func (t *trial) checkDownloads() {
	ratio := float64(t.downloaded()) / float64(t.delivered)
	t.report("downloads=%.2f", ratio)
	if ratio < 1 || ratio > downloadsMax {
		t.fail("the consumer downloaded %d messages to deliver %d, want 1 to %v times as many",
			t.downloaded(), t.delivered, downloadsMax)
	}
}

// checkMemory checks how much the adapter's process grows during stall.
func (t *trial) checkMemory(stall func()) {
	t.closeProducer() // it shares a process with the adapters for Go
	t.call(client, "mark_memory", nil)
	stall()
	t.closeProducer()
	t.settle()
	response := t.call(client, "retained_memory", nil)
	if !response.Has("bytes") {
		t.fatal("retained_memory returned %v, want bytes", response)
	}
	ratio := float64(response.Int("bytes")) / float64(t.bufferBytes)
	t.report("retained=%.2f", ratio)
	if ratio > retainedMax && !t.Reference { // franz-go limits the size of a response, but not its memory
		t.fail("the stalled consumer retains %d KiB, want at most %v times its buffer of %d KiB",
			response.Int("bytes")>>10, retainedMax, t.bufferBytes>>10)
	}
}

// checkTurn reads slowly until a partition's message arrives, and checks how many bytes came first.
func (t *trial) checkTurn(partition int) {
	bytes := t.messagesBefore(partition) * t.valueBytes
	turns := float64(bytes) / float64(t.fetchBytes)
	t.report("turns=%.1f", turns)
	if turns > turnsMax {
		t.fail("the quiet partition waited for %d KiB of the backlog, want at most %v times the fetch size of %d KiB",
			bytes>>10, turnsMax, t.fetchBytes>>10)
	}
}

func (t *trial) messagesBefore(partition int) (count int) {
	step := max(1, t.fetchBytes/t.valueBytes/4)
	for {
		t.settle()
		for _, r := range t.take(min(step, t.unread.count())).Runs {
			if r.Partition == partition {
				return count
			}
			count += int(r.Count)
		}
	}
}

// checkLag keeps the application running until its group has committed the end of every partition.
func (t *trial) checkLag() {
	var lag int64
	for range idleCommitsMax {
		t.idle()
		t.settle()
		if lag = t.lag(); lag == 0 {
			break
		}
	}
	t.report("lag=%d", lag)
	if lag != 0 {
		t.fatal("the group has read every message, but its commits stay %d offsets before the end of the log", lag)
	}
}

// lag includes markers and aborted messages, unlike the lag that the broker reports. A group that has not
// committed past them gets OFFSET_OUT_OF_RANGE when retention deletes them.
func (t *trial) lag() (lag int64) {
	offsets, err := t.admin.GroupOffsets(context.Background(), t.topic)
	t.must("read the group's offsets", err)
	if len(offsets) != t.partitions && !t.Reference { // a Kafka group has a partition only after its first commit
		t.fatal("the group has %d partitions, want %d", len(offsets), t.partitions)
	}
	for _, end := range t.ends {
		lag += end
	}
	for _, o := range offsets {
		t.must("read the group's offset", o.Err)
		lag -= max(o.Committed, 0)
	}
	return lag
}
