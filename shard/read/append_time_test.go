package read_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestLookupByAppendTime(t *testing.T) {
	n := shardtest.New(t, 1)
	id, began := n.Create("t", 1).Partitions[0].ID, n.Clock.Wall/1e6
	for range 5 {
		n.Clock.Advance(time.Minute)
		n.RunUntilIdle() // the shard reads the clock once per turn
		shardtest.ProduceN(n, id, 2, 5, 10)
	}
	n.Crash(1, mem.CrashOptions{})
	for minutes := range int64(6) {
		a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
			Lookup: mail.LookupAppendTime, Timestamp: began + 60_000*minutes + 30_000})
		if a.Err != nil || int64(a.Offset) != 10*minutes {
			t.Errorf("after %d minutes, got offset %d and %v, want %d", minutes, a.Offset, a.Err, 10*minutes)
		}
	}
}

func TestLookupByAppendTimeAfterTheClockIsSet(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 2, 5, 10)
	n.Clock.Wall += int64(30 * 24 * time.Hour)
	n.Clock.Advance(time.Minute)
	n.RunUntilIdle()
	for ago, want := range map[time.Duration]core.Offset{time.Second: 10, time.Hour: 0} {
		a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1,
			Lookup: mail.LookupAppendTime, Timestamp: n.Clock.Wall/1e6 - ago.Milliseconds()})
		if a.Err != nil || a.Offset != want {
			t.Errorf("%v ago, got offset %d and %v, want %d", ago, a.Offset, a.Err, want)
		}
	}
}

func TestCopiedMessagesExpireByTheirAgeAtTheSource(t *testing.T) {
	n := shardtest.New(t, 1)
	now, hour := n.Clock.Wall/1e6, time.Hour.Milliseconds()
	create := func(topic string, promoted int64) core.PartitionID {
		id := n.Create(topic, 1, "retention.ms", "10h",
			"mirror.source.ages", fmt.Sprintf("%d %d:3 %d:8", promoted, now-9*hour, now-7*hour)).Partitions[0].ID
		shardtest.ProduceN(n, id, 2, 5, 10)
		return id
	}
	// The last log has reused the offsets of lost copies.
	logs := []core.PartitionID{create("plain", now+hour/4), create("jobs", now+hour/4), create("lost", now-hour)}
	n.Worker(logs[1], 1).Lease(6) // its unfinished jobs stay
	for _, want := range [][]core.Offset{{3, 3, 0}, {8, 6, 0}} {
		for range 4 {
			n.Clock.Advance(30 * time.Minute)
			n.RunUntilIdle()
		}
		for i, id := range logs {
			if a := n.One(mail.Request{Kind: mail.RequestListOffset, Partition: id, LeaderEpoch: -1}); a.Offset != want[i] {
				t.Errorf("log %d starts at offset %d (%v), want %d", i, a.Offset, a.Err, want[i])
			}
		}
		n.Crash(1, mem.CrashOptions{})
	}
}
