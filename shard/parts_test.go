package shard_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// counter is a toy part. Each request increments it, and gets the new value once that is durable.
type counter struct {
	*port.Partition
	value uint64
}

const (
	counterSection                  = 200
	counterRequest mail.RequestKind = 200
	// counterFrame is the kind of log entry that the counter writes. The store already accepts this
	// kind, and no other part replays it.
	counterFrame = format.FrameNoop
)

func newCounter(p *port.Partition) port.Part { return &counter{Partition: p} }

func (c *counter) Start()                      {}
func (c *counter) Stop(*proto.Error)           {}
func (c *counter) AppendState(b []byte) []byte { return binary.BigEndian.AppendUint64(b, c.value) }

func (c *counter) Restore(state []byte) error {
	c.value = binary.BigEndian.Uint64(state)
	return nil
}

func (c *counter) Replay(_ *format.FrameHeader, excerpt []byte) error {
	c.value += uint64(len(excerpt))
	return nil
}

func (c *counter) Receive(r mail.Request) {
	index, err := c.Replica.AppendControl(counterFrame, []byte{1}, core.DurabilitySync)
	if err != nil {
		c.Shard.Refuse(&r, port.StorageError(err))
		return
	}
	c.value++
	c.Commits.Wait(index, port.CommitDurable, &increment{c.Shard, r, c.value})
}

type increment struct {
	shard   *port.Shard
	request mail.Request
	value   uint64
}

func (i *increment) Committed()              { i.shard.Reply(&i.request, i.value) }
func (i *increment) Failed(err *proto.Error) { i.shard.Refuse(&i.request, err) }

// In a cluster, the lost write ends the leader's epoch, so this also tests a failover.
func TestANewPartNeedsOnlyItsRegistration(t *testing.T) {
	shard.RegisterPart(t, counterSection, counterFrame, counterRequest, newCounter)

	n := shardtest.NewWithStore(t, segment.Options{StateBytes: 1 << 20})
	id := n.Create("t", 1).Partitions[0].ID
	request := mail.Request{Kind: counterRequest, Partition: id, LeaderEpoch: -1}
	value := uint64(0)
	increment := func(after string) {
		t.Helper()
		if a := n.One(request); a.Err != nil || a.Body != value+1 {
			t.Fatalf("after %s, the counter goes from %d to %v: %v", after, value, a.Body, a.Err)
		}
		value++
	}
	increment("its creation")
	increment("an increment")
	shardtest.PowerLoss(n)
	increment("a replay")

	written := n.Owner(id).Snapshot().Store.StatesWritten
	shardtest.ProduceN(n, id, 3, 1, 700<<10)
	for range 5 {
		n.Clock.Advance(time.Second)
		n.RunUntilIdle()
	}
	if n.Owner(id).Snapshot().Store.StatesWritten == written {
		t.Fatal("no state file was written")
	}
	shardtest.PowerLoss(n)
	increment("loading a state file")

	epoch := n.Owner(id).Parts(id).LeaderEpoch()
	if answers := n.LoseWrite(id, request); len(answers) != 1 || answers[0].Err == nil ||
		!answers[0].Err.Retriable() {
		t.Fatalf("a lost increment gets %+v, want a retriable error", answers)
	}
	if now := n.Owner(id).Parts(id).LeaderEpoch(); now <= epoch {
		t.Errorf("the leader epoch went from %d to %d, want a higher one", epoch, now)
	}
	increment("a lost write")
}
