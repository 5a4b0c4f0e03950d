package everyday

import (
	"strconv"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// bulkWriter polls, writes the batch and commits. Messages arrive while it writes.
func bulkWriter(t *trial) {
	t.start()
	t.join(polling, nil)
	t.catchUp()
	t.sendLive(t.batches, t.settle)
	t.pollAll(func(line.Messages) { t.commit() })
	t.checkDownloads()
	t.checkLag()
}

// backpressure reads a backlog, and pauses each poll's partitions until it has handled and committed them.
func backpressure(t *trial) {
	t.start()
	t.send(t.batches)
	t.join(polling, nil)
	t.pollAll(func(polled line.Messages) {
		t.callPartitions("pause", polled)
		t.commit()
		t.callPartitions("resume", polled)
	})
	t.checkDownloads()
	t.checkLag()
}

// liveOnly ignores a topic's history, and keeps up with its new messages.
func liveOnly(t *trial) {
	t.start()
	t.send(t.batches / 4)
	t.unread.clear()
	t.open("consumer", polling, line.Fields{"start": "latest"})
	t.sendLive(t.batches, t.readAll)
	t.checkDownloads()
}

// slowHandler is busy with one message while more arrive than its buffer can hold.
func slowHandler(t *trial) {
	t.start()
	t.join(looping, line.Fields{"buffer_bytes": strconv.Itoa(t.bufferBytes)})
	t.catchUp()
	t.checkMemory(func() { t.sendLive(t.overflowBatches, t.settle) })
	t.readAll()
	t.checkDownloads()
	t.checkLag()
}

// slowReplay starts with a backlog that is larger than its buffer, and stalls early in it.
func slowReplay(t *trial) {
	t.start()
	t.send(t.overflowBatches)
	// This measurement includes the consumer's fixed costs, which would dominate a smaller buffer.
	t.bufferBytes = max(t.bufferBytes, 8<<20)
	t.checkMemory(func() {
		t.open("consumer", looping, line.Fields{"buffer_bytes": strconv.Itoa(t.bufferBytes)})
		t.take(t.unread.count() / 20)
	})
	t.readAll()
	t.checkDownloads()
}

// quietPartition is working through one partition's backlog when a message arrives in another.
func quietPartition(t *trial) {
	t.partitions = max(t.partitions, 2)
	t.start()
	t.join(looping, line.Fields{"fetch_bytes": strconv.Itoa(t.fetchBytes)})
	t.catchUp()
	t.spread = 1
	t.sendLive(t.batches, t.settle)
	t.take(t.unread.count() / 4) // past the pushed messages, so that the consumer is fetching
	t.settle()
	quiet := t.partitions - 1
	t.sendSmall(quiet, quiet+1)
	t.checkTurn(quiet)
	t.readAll()
	t.checkDownloads()
	t.checkLag()
}

// gapBatches is how many batches an application skips at a time.
const gapBatches = 8

// transactions reads a Kafka producer's transactions. The log first ends with a commit marker, and then with
// aborted messages that arrive while the consumer waits.
func transactions(s style) func(*trial) {
	return func(t *trial) {
		t.start()
		t.transact(gapBatches, false)
		t.transact(max(t.partitions, gapBatches), true)
		t.join(s, nil)
		t.readAll()
		t.checkLag()
		t.transact(gapBatches, false)
		t.checkLag()
		t.checkDownloads()
	}
}

// expired reads a log that ends with expired messages. More of them arrive while the consumer waits.
func expired(s style) func(*trial) {
	return func(t *trial) {
		t.start()
		t.sendExpired(gapBatches)
		t.send(max(t.partitions, gapBatches))
		t.sendExpired(gapBatches)
		t.join(s, nil)
		t.readAll()
		if !t.Reference { // franz-go commits only the offsets of records that it has returned
			t.checkLag()
			t.sendExpired(gapBatches)
			t.checkLag()
		}
		t.checkDownloads()
	}
}
