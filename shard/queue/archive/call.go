package archive

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// callTimeout keeps an unavailable archive from occupying one of the shard's archivers for long.
const callTimeout = 5 * time.Second

// call is an archiver's request to another partition. It is repeated while that one is overloaded.
type call struct {
	archiver *Archiver
	request  mail.Message
	next     func(response *mail.Message)
	deadline int64 // monotonic
	late     bool  // it was sent during a drain, which rejects a requeue
	rpc      port.RPC
	timer    port.Timer
}

// send is a step that calls next with a successful response.
func (c *call) send(request mail.Message, next func(*mail.Message)) {
	c.request, c.next, c.deadline = request, next, c.archiver.partition.Shard.Now+int64(callTimeout)
	c.late = c.archiver.partition.Draining
	c.Expire()
}

// Expire sends the request, or fails the task at the deadline.
func (c *call) Expire() {
	m := c.archiver.partition.Shard
	if c.rpc.Cancel(); m.Now >= c.deadline {
		c.fail(proto.CodePartitionUnavailable, 0, "their archive does not respond; try again")
		return
	}
	switch {
	case c.request.Kind != mail.MessageRequeue:
		m.Wheel.Arm(&c.timer, c, c.deadline)
		m.SendRPC(&c.rpc, c, &c.request)
	case c.archiver.offsets.FlushNow(): // the plan precedes the batch
		m.SendRPC(&c.rpc, c, &c.request) // without a timeout, because the task must learn the outcome
	default:
		m.Wheel.Arm(&c.timer, c, m.Now+int64(busyPause))
	}
}

// BatchAppended must be called for each batch that is appended to the partition.
func (a *Archiver) BatchAppended(b *port.Batch) {
	if b.Producer == a.producer {
		a.call.requeueAppended(b.Sequence)
	}
}

// HoldsDrain reports whether a drain must wait for a requeue that began before it.
func (a *Archiver) HoldsDrain() bool {
	return a.call.request.Kind == mail.MessageRequeue && !a.call.late
}

// requeueAppended waits for the requeued jobs' commit instead of the response. A repeated request could be rejected
// although they are stored, and the next requeue would then store them again.
func (c *call) requeueAppended(sequence int32) {
	if p := c.archiver.partition; c.request.Kind == mail.MessageRequeue && port.HeaderOf(c.request.Batch).Sequence == sequence {
		c.rpc.Cancel()
		p.Shard.Wheel.Disarm(&c.timer)
		p.Commits.Wait(p.Replica.LastIndex(), port.CommitDurable, c)
	}
}

// Committed continues the task, because the requeued jobs are durable.
func (c *call) Committed() {
	if c.archiver.stopped == nil {
		c.OnResponse(&mail.Message{Records: uint32(c.request.Batch.Count())})
	}
}

// Failed ends the task, because the partition has stopped.
func (c *call) Failed(err *proto.Error) {
	c.cancel()
	c.archiver.continues(err)
}

// OnResponse continues the task. The Body of a failed response has the error's text.
func (c *call) OnResponse(response *mail.Message) {
	switch m, next := c.archiver.partition.Shard, c.next; response.Code {
	case proto.CodeNone:
		if c.cancel(); c.archiver.continues(nil) {
			next(response)
		}
	case proto.CodeOverloaded:
		m.Wheel.Arm(&c.timer, c, m.Now+int64(busyPause))
	default:
		c.fail(response.Code, response.ErrorLimit(), cmp.Or(string(response.Body), "their archive is unavailable"))
	}
}

func (c *call) fail(code proto.Code, limit uint64, text string) {
	p := c.archiver.partition
	c.cancel()
	err := code.Errorf("dead jobs in partition %d of topic %s: %s", p.Number, p.Topic.Name, text)
	err.Limit = limit
	c.archiver.finish(err)
}

func (c *call) cancel() {
	c.rpc.Cancel()
	c.archiver.partition.Shard.Wheel.Disarm(&c.timer)
	c.request, c.next = mail.Message{}, nil
}

// archiveID returns the ID of the partition's archive, or 0 if there is none yet.
func (a *Archiver) archiveID() core.PartitionID {
	p := a.partition
	if t := a.host.View().TopicByName(core.ArchiveTopic(p.Topic.ID)); t != nil && int(p.Number) < len(t.Partitions) {
		return t.Partitions[p.Number].ID
	}
	return 0
}

// ask is a step that sends a request to the archive. It creates the archive if necessary.
func (a *Archiver) ask(request mail.Message, next func(*mail.Message)) {
	p := a.partition
	if request.Partition = a.archiveID(); request.Partition != 0 {
		a.call.send(request, next)
		return
	}
	a.call.send(mail.Message{Kind: mail.MessageCreateArchive, To: p.Shard.LocalAddress(core.MetadataPartition),
		Topic: p.Topic}, func(*mail.Message) {
		if a.archiveID() == 0 { // the change is not visible yet
			a.finish(errBusy)
		} else {
			a.ask(request, next)
		}
	})
}

// number gives a batch the next sequence numbers, so that a repeated request stores it once.
func (a *Archiver) number(batch proto.Batch) proto.Batch {
	batch.SetProducer(int64(a.producer), 0, int32(a.sequence&0x7fffffff))
	batch.MarkStored()
	a.sequence += uint32(batch.Count())
	return batch
}

// archiveSize describes an archive after a trim.
type archiveSize struct {
	end, bytes int64
	pinned     int64 // the deleted bytes that share a segment with the first record
}

// trim is a step that deletes the archive's records below an offset.
func (a *Archiver) trim(before int64, next func(archiveSize)) {
	a.ask(mail.Message{Kind: mail.MessageTrimArchive, Body: binary.BigEndian.AppendUint64(nil, uint64(before))},
		func(response *mail.Message) {
			a.trimmed = before
			size := archiveSize{end: int64(response.NextOffset()), bytes: response.Time}
			if len(response.Body) == 8 {
				size.pinned = int64(binary.BigEndian.Uint64(response.Body))
			}
			next(size)
		})
}
