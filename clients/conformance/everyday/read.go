package everyday

import (
	"maps"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// style is the way in which an application reads.
type style int

const (
	polling style = iota // it polls for batches, and commits them itself
	looping              // it iterates over messages and acks them, and the SDK commits the acks
)

// intervalMs is the timeout of a poll, and the interval between automatic commits.
const intervalMs = 100

// open creates the consumer with the adapter's verb consumer or group.
func (t *trial) open(verb string, s style, options line.Fields) {
	request := line.Fields{"client": t.objectName(client), "start": "earliest"}
	maps.Copy(request, options)
	t.style = s
	t.call(consumer, verb, request)
	t.cleanup(func() { t.close(consumer) })
}

func (t *trial) join(s style, options line.Fields) {
	request := line.Fields{"auto_commit": "false"}
	if s == looping {
		request = line.Fields{"commit_interval": strconv.Itoa(intervalMs)}
	}
	maps.Copy(request, options)
	t.open("group", s, request)
}

// catchUp reads a message from each partition, so that the consumer then waits at the end of all of them.
// Those messages don't count.
func (t *trial) catchUp() {
	t.sendSmall(0, t.partitions)
	t.readAll()
	t.settle()
	t.delivered, t.downloadedBase = 0, t.seen().Int("records")
}

// receive checks that a response has the next unread messages.
func (t *trial) receive(response line.Fields) line.Messages {
	messages, err := response.Messages()
	t.must("decode the adapter's response", err)
	for _, r := range messages.Runs {
		t.must("read", t.unread.remove(r))
	}
	t.delivered += messages.Count
	return messages
}

func (t *trial) take(count int) line.Messages {
	return t.receive(t.call(consumer, "take", line.Fields{"count": strconv.Itoa(count)}))
}

// pollOnce may return no messages.
func (t *trial) pollOnce() line.Fields {
	return t.call(consumer, "poll", line.Fields{"wait": strconv.Itoa(intervalMs)})
}

// poll returns the next poll that has messages.
func (t *trial) poll() (polled line.Messages) {
	if !eventually(func() bool {
		polled = t.receive(t.pollOnce())
		return polled.Count > 0
	}) {
		t.fatal("polls return nothing, although %d messages are unread", t.unread.count())
	}
	return polled
}

func (t *trial) readAll() {
	for t.unread.count() > 0 {
		if t.style == polling {
			t.poll()
		} else {
			t.take(min(t.unread.count(), 20_000)) // few enough for a slow machine to handle within hangTimeout
		}
	}
}

// idle continues the application's loop after its last message, until it has had a chance to commit.
func (t *trial) idle() {
	if t.style == polling {
		t.receive(t.pollOnce())
		t.commit()
		return
	}
	if t.waiting == nil {
		t.waiting = t.begin(consumer, "take", line.Fields{"count": "1"})
	}
	select {
	case response := <-t.waiting:
		t.fatal("the loop should wait at the end of the log, but it returned %v", response)
	case <-time.After(intervalMs * time.Millisecond):
	}
}

func (t *trial) commit() { t.call(consumer, "commit", nil) }

// callPartitions sends a verb once for each partition of a poll.
func (t *trial) callPartitions(verb string, polled line.Messages) {
	called := map[int]bool{}
	for _, r := range polled.Runs {
		if !called[r.Partition] {
			called[r.Partition] = true
			t.call(consumer, verb, line.Fields{"partition": strconv.Itoa(r.Partition)})
		}
	}
}
