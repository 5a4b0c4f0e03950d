package intent_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/shardtest"
	"github.com/pulsemq/pulsemq/shard/transaction/coordinator"
)

// restartWithCorrupt corrupts the entry of the fixture's partition that contains the given bytes.
func (f *fixture) restartWithCorrupt(stored []byte) {
	f.t.Helper()
	f.stopWithStateFile()
	fs := f.Disks[0].Dir.FS.Kill(1)
	if f.corrupt(fs, ".", stored) == 0 {
		f.t.Fatal("the entry is in no file")
	}
	f.Clock.Advance(time.Millisecond)
	f.Restart(fs)
	if len(f.partition().Replica.CorruptRanges()) == 0 {
		f.t.Fatal("the log has no corrupt range")
	}
}

func TestAnIntentInDoubtDoesNotWaitForeverForADeadNode(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p := f.producer(1)
	f.produce(p, 0)
	f.end(p, false)
	f.plain()
	f.automatic = false
	f.restartWithCorrupt(f.lastIntent(p).Append(nil))
	placement := &f.partition().Topic.Partitions[0]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	f.respondToJoins(mail.JoinLater)
	if f.pass(time.Minute); len(f.pending) != 0 {
		t.Fatal("the join was sent without waiting for the other voter")
	}
	f.pass(5 * time.Minute)
	f.respondToJoins(mail.JoinRejected)
	f.expectStable(3)
}

// writeEveryKindOfEntry commits a transaction that has a batch, a staged offset and a reserved job.
// It returns the indexes of its log entries.
func (f *fixture) writeEveryKindOfEntry() map[string]core.Index {
	f.Intercept = nil
	p := f.NewTransactionalProducer("billing")
	p.Produce(f.id, 1)
	p.Commit()
	f.Own(f.id, "readers", 1)
	w := f.Worker(f.id, 1)
	w.Lease(0)
	w.Credit(1)
	log, entries := f.partition().Log, map[string]core.Index{}
	p.Produce(f.id, 2)
	entries["batch"] = log.LastIndex()
	f.MustCommittedOffset(f.id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1, Offset: 1,
		Transaction: p.Current()})
	entries["offset"] = log.LastIndex()
	hold := w.Request(mail.RequestSettle)
	hold.Body = &mail.Settle{Group: "g", Member: w.Name, Transaction: p.Current(),
		Ranges: []proto.SettledRange{shardtest.Outcome(proto.SettlementAck, 1, 0, 1)}}
	f.expect(f.Ask(hold), proto.CodeNone)
	entries["hold"] = log.LastIndex()
	p.Commit()
	entries["marker"] = log.LastIndex()
	w.RunUntilIdle()
	f.plain()
	return entries
}

func (f *fixture) expectMarkedForRepair(when string, want bool) {
	f.t.Helper()
	// The mark has no offsets. A read of a lost batch adds a range that has them.
	got := f.partition().Replica.CorruptRanges()
	if slices.ContainsFunc(got, func(r segment.CorruptRange) bool { return r.Start == r.Next }) != want {
		f.t.Fatalf("%s, the corrupt ranges are %+v; want the replica marked for repair: %t", when, got, want)
	}
}

// A replica that forgot its loss would count as healthy, and could lead although its state differs from
// that of the other replicas.
func TestAReplicaRemembersALostEntryAcrossRestarts(t *testing.T) {
	for _, kind := range []string{"batch", "offset", "hold", "marker"} {
		t.Run(kind, func(t *testing.T) {
			f := setUp(t)
			if !shardtest.Clustered() {
				t.Skip("only a cluster has other replicas")
			}
			entry := f.writeEveryKindOfEntry()[kind]
			f.PlannedReplica = 2
			f.loseEntries(entry, entry+1)
			for range 2 {
				f.restart(true)
				f.expectMarkedForRepair("after a restart from a newer state file", true)
			}

			// Without another replica there is nothing to wait for, so the loss is forgotten.
			f.PlannedReplica = 0
			f.restart(true)
			f.expectMarkedForRepair("as the only replica", false)
			p := f.NewTransactionalProducer("billing")
			p.Produce(f.id, 1)
			p.Commit()
			f.expectStable(f.partition().HighWatermark())
			f.PlannedReplica = 2
			f.restart(true)
			f.expectMarkedForRepair("after a state file of the only replica", false)
		})
	}
}

func TestALeaderWritesNoMarkerAfterALossThatItsStateFileRecords(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	f.decide(mail.Decision{})
	p := f.producer(1)
	f.produce(p, 0)
	entry := f.partition().Log.LastIndex()
	f.plain()
	f.PlannedReplica = 2
	f.loseEntries(entry, entry+1)
	f.restart(true)
	f.expectMarkerOnlyAfterHandoverWait(p)
}

func TestAReplicaThatLostAllItsTransactionsStaysMarkedForRepair(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other replicas")
	}
	f.produce(f.producer(1), 0)
	entry := f.partition().Log.LastIndex()
	f.plain()
	f.PlannedReplica = 2
	if f.loseEntries(entry, entry+1); f.partition().Transactions != nil {
		t.Fatal("the partition still knows of a transaction")
	}
	for range 2 {
		f.restart(true)
		f.expectMarkedForRepair("after a restart from a newer state file", true)
	}
}

// Release 0.2 must be able to read the state file, so only the journal remembers the loss.
func TestAClusterWithoutTransactionsStoresNoLossInItsStateFile(t *testing.T) {
	f := &fixture{Node: shardtest.New(t, 2), t: t}
	f.topic = f.Create("orders", 1)
	f.id = f.topic.Partitions[0].ID
	f.plain()
	entry := f.partition().Log.LastIndex()
	f.plain()
	if shardtest.Clustered() {
		f.PlannedReplica = 2
	}
	f.loseEntries(entry, entry+1)
	f.restart(true)
	f.expectMarkedForRepair("after a restart from a newer state file", shardtest.Clustered())
	if s := f.partition().Intents; s != nil && len(s.AppendState(nil)) > 0 {
		t.Errorf("the partition stores a state of transactions: %x", s.AppendState(nil))
	}
}

// The leader's marker would not list the lost batch, which the other replicas still have.
func TestALeaderThatLostARunWritesNoMarkerWhileAHealthyReplicaMayTakeOver(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p := f.producer(1)
	f.produce(p, 0)
	entry := f.partition().Log.LastIndex()
	f.plain()
	f.loseEntries(entry, entry+1)
	f.expectMarkerOnlyAfterHandoverWait(p)
}

// expectMarkerOnlyAfterHandoverWait adds a second voter, and asks for a producer's abort marker.
func (f *fixture) expectMarkerOnlyAfterHandoverWait(p core.Producer) {
	f.t.Helper()
	placement := &f.partition().Topic.Partitions[0]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	before := f.partition().Log.LastIndex()
	request := f.sendDecision(f.decision(p, false))
	if f.pass(time.Minute); f.partition().Log.LastIndex() != before {
		f.t.Fatal("the marker was written without waiting for the other voter")
	}
	f.pass(5 * time.Minute)
	f.expectMarker(request, proto.CodeNone)
}

func TestACoordinatorThatLostStateWaitsForAHealthyReplica(t *testing.T) {
	f := setUp(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has other voters")
	}
	p, entry := f.writeToTwoPartitions(func() {})
	f.loseEntries(entry, entry+1)
	// The other voter can be added only now, so a second coordinator stands in for the first.
	partition := f.partition().Partition
	placement := &partition.Topic.Partitions[partition.Number]
	placement.Voters = append(placement.Voters[:1:1], 2) // a node that never reports
	c := (&coordinator.Shard{Shard: partition.Shard}).NewCoordinator(partition)
	c.ReplayGap(nil)
	c.Start()
	f.pass(time.Minute)
	if err := p.Command(mail.TransactionCommand{Op: mail.TransactionDescribe}); err == nil ||
		!err.Code.Retriable() || !c.Incomplete() {
		t.Fatalf("got %v, want a retriable error while the other voter may take over", err)
	}
	if f.pass(5 * time.Minute); c.Incomplete() || partition.Unavailable != nil {
		t.Fatal("the coordinator is still waiting for a dead node")
	}
}
