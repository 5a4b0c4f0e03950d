package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// unopenedNode is a node that has started while the files of a topic's only partition were failing.
type unopenedNode struct {
	*shardtest.Node
	topic *core.Topic
	id    core.PartitionID
	fs    *mem.FS
}

const unopenedRecords = 5

var (
	unopenedBatch = shardtest.BatchSpec{Records: 1, Value: 10, Producer: 7}
	unopenedID    = proto.Attributes{ID: []byte("a")}
)

func newUnopenedNode(t *testing.T) *unopenedNode {
	n := &unopenedNode{Node: shardtest.New(t, 1)}
	n.topic = n.Create("t", 1, "dedup.window.ms", "1h")
	n.id = n.topic.Partitions[0].ID
	shardtest.ProduceN(n.Node, n.id, unopenedRecords-2, 1, 200<<10) // creates a segment
	n.One(n.ProduceRequest(n.id, unopenedBatch))
	n.ProduceAttributes(n.id, unopenedID)
	n.fs = n.Disks[0].Dir.FS.Crash(1, mem.CrashOptions{})
	n.fs.Inject(&mem.Fault{Path: n.dir() + "/*", Count: -1})
	n.OpenFailed = func(error) {}
	if n.Restart(n.fs); n.isOpen() {
		t.Fatal("the partition could be opened")
	}
	return n
}

func (n *unopenedNode) dir() string { return format.PartitionDir(n.topic.ID, 0) }

func (n *unopenedNode) isOpen() bool { return !n.Machines[0].Snapshot().Partitions[0].Unavailable }

func (n *unopenedNode) serves() bool { return n.Machines[0].Partitions()[n.id] != nil }

func (n *unopenedNode) pass(d time.Duration) {
	for ; d > 0; d -= 100 * time.Millisecond {
		n.Clock.Advance(100 * time.Millisecond)
		n.RunUntilIdle()
	}
}

// failAttempts makes the first operation of every attempt fail, so the rule's hits count the attempts.
func (n *unopenedNode) failAttempts() *mem.Fault {
	return n.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: "*.suspect", Count: -1})
}

func (n *unopenedNode) checkRecords() {
	n.T.Helper()
	if !n.serves() || !n.isOpen() {
		n.T.Fatal("the partition doesn't serve")
	}
	if got := len(n.ReadAll(n.id)); got != unopenedRecords {
		n.T.Fatalf("got %d records, want %d", got, unopenedRecords)
	}
}

func TestAPartitionOpensAfterTheDiskErrorHasEnded(t *testing.T) {
	n := newUnopenedNode(t)
	attempts := n.failAttempts()
	if n.pass(2 * time.Minute); attempts.Hits() < 12 || attempts.Hits() > 20 {
		t.Errorf("%d attempts in two minutes, want one about every 8 seconds", attempts.Hits())
	}
	n.fs.ClearFaults()
	n.SlowCPU()
	n.pass(15 * time.Second)
	if a := n.One(n.ProduceRequest(n.id, unopenedBatch)); a.Err != nil {
		t.Fatal(a.Err)
	}
	n.ProduceAttributes(n.id, unopenedID)
	n.checkRecords() // both were duplicates
	shardtest.ProduceN(n.Node, n.id, 1, 1, 10)
	n.Crash(1, mem.CrashOptions{})
	if got := len(n.ReadAll(n.id)); got != unopenedRecords+1 {
		t.Errorf("got %d records after a power cut, want %d", got, unopenedRecords+1)
	}
}

func TestAPartitionWithCorruptFilesIsNotRetried(t *testing.T) {
	n := newUnopenedNode(t)
	n.fs.ClearFaults()
	if err := format.WriteFile(n.fs, format.QuarantinedFramesPath(n.id, 1), []byte("corrupt"), true); err != nil {
		t.Fatal(err)
	}
	n.pass(10 * time.Second)
	attempts := n.failAttempts()
	if n.pass(time.Minute); n.isOpen() || attempts.Hits() > 0 {
		t.Errorf("open %t after %d more attempts, want neither", n.isOpen(), attempts.Hits())
	}
}

func TestAReopenedPartitionGetsTheTopicsNewSettings(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "the next election would restore the metadata's settings")
	n := newUnopenedNode(t)
	altered := *n.View.TopicByName("t")
	altered.Config.RetentionTime = time.Second
	n.Configure(n.id, &altered)
	n.fs.ClearFaults()
	n.Until("retention", func() bool { return n.Machines[0].Snapshot().Partitions[0].LogStartOffset > 0 })
}

// atEveryStep interrupts a reopening after each of its turns.
func atEveryStep(t *testing.T, interrupt func(*unopenedNode)) {
	for turns := 0; turns < 100; turns++ {
		n := newUnopenedNode(t)
		n.fs.ClearFaults()
		n.SlowCPU()
		n.Clock.Advance(2 * time.Second)
		for range turns {
			n.Turn()
		}
		opened := n.isOpen()
		if interrupt(n); opened {
			return
		}
	}
	t.Fatal("the partition never opens")
}

func TestATopicCanBeDeletedAtAnyStepOfAReopening(t *testing.T) {
	atEveryStep(t, func(n *unopenedNode) {
		n.Drop(n.id)
		if n.RunUntilIdle(); n.serves() || n.Machines[0].Store.LogCount() > 1 { // the metadata has one
			t.Fatal("the deleted partition is open")
		}
	})
}

func TestANodeCanStopAtAnyStepOfAReopening(t *testing.T) {
	for _, clean := range []bool{true, false} {
		atEveryStep(t, func(n *unopenedNode) {
			if clean {
				n.Stop()
			}
			n.Crash(1, mem.CrashOptions{})
			n.checkRecords()
		})
	}
}

func TestAReplicaIsNotReplacedWhileItIsBeingReopened(t *testing.T) {
	n := newUnopenedNode(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster replaces replicas")
	}
	replace := n.Machines[0].ReplacementOfFirstUnopened()
	n.fs.ClearFaults()
	n.Workers[0].Held = true
	n.pass(2 * time.Second)
	replace()
	n.Workers[0].Held = false
	n.pass(10 * time.Second)
	if moved, _ := n.fs.List(datadir.QuarantineDir); len(moved) > 0 {
		t.Fatalf("quarantine has %v", moved)
	}
	n.checkRecords()
}

func TestAReplicaIsNotReopenedWhileItIsBeingReplaced(t *testing.T) {
	n := newUnopenedNode(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster replaces replicas")
	}
	n.fs.ClearFaults()
	attempts := n.failAttempts()
	n.Workers[0].Held = true
	n.Machines[0].ReplacementOfFirstUnopened()()
	n.pass(2 * time.Second)
	n.Workers[0].Held = false
	if n.pass(10 * time.Second); !n.isOpen() || attempts.Hits() > 0 {
		t.Fatalf("open %t after %d attempts, want a replacement and no attempt", n.isOpen(), attempts.Hits())
	}
}
