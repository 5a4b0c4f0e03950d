package loop

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// handClock is a manually advanced clock.
type handClock struct{ now int64 }

func (c *handClock) Now() int64       { return 1_700_000_000e9 + c.now }
func (c *handClock) Monotonic() int64 { return c.now }

// An idle shard sleeps longer and longer, because each sleep costs more than the turn after it.
func TestShardWithoutWorkSleepsLong(t *testing.T) {
	clock := &handClock{now: 1}
	config := testConfig(1, 1)
	config.Durability.Mode, config.Durability.FlushTime = core.DurabilityBatch, 3*time.Second
	node, err := StartStepwise(StepOptions{
		Options: Options{Config: config, Disks: memDisks{mem.New()}, Clock: clock,
			Log: slog.New(slog.DiscardHandler)},
		Random: rand.NewChaCha8([32]byte{1}), Kicked: func(core.ShardID) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Abandon()
	sleeps := func(span time.Duration) (count int) {
		for end := clock.now + int64(span); clock.now < end; {
			for node.RunJob() {
			}
			sleep, _, err := node.Turn(0)
			if err != nil {
				t.Fatal(err)
			}
			if sleep > 0 {
				count++
			}
			clock.now += max(sleep, 1000)
		}
		return count
	}
	sleeps(80 * time.Second) // startup's writes reach their segments after a minute
	if !node.Ready() {
		t.Fatal("the node is not ready")
	}
	if n := sleeps(100 * time.Second); n > 120 {
		t.Errorf("%d sleeps in 100 s without work", n)
	}
	node.loops[0].links[0].Reactor = node.loops[0].links[0].Shard // the responses are not read
	for _, kind := range []mail.RequestKind{mail.RequestFetch, mail.RequestGroup} {
		node.loops[0].links[0].Requests.Push(mail.Request{Kind: kind, Partition: 99})
	}
	if n := sleeps(2 * time.Second); n > 30 {
		t.Errorf("%d sleeps in the 2 s behind an idle consumer's requests", n)
	}
	node.loops[0].workedAt = clock.now
	if n := sleeps(2 * time.Second); n < 200 || n > 300 {
		t.Errorf("%d sleeps in the 2 s after finished work, want one every 9 ms", n)
	}

	clock.now += time.Now().UnixNano() - clock.Now() // the message carries the real time
	r := attachReactors(t, node.Node)[0]
	r.send(core.MetadataPartition, mail.Request{Kind: mail.RequestAdmin,
		Body: &proto.CreateTopicRequest{Name: "orders", Partitions: 1}})
	sleeps(time.Second)
	partition := node.Views.Load().TopicByName("orders").Partitions[0].ID
	r.produce(partition, "synced at once, with the partition's first checkpoint")
	sleeps(time.Second)
	id := r.produce(partition, "not synced yet")
	if n := sleeps(2 * time.Second); n < 900 {
		t.Errorf("%d sleeps in 2 s while a message waits for flush.ms, want one every 2 ms", n)
	}
	if err := r.respond(id).Err; err != nil {
		t.Fatal(err)
	}
}
