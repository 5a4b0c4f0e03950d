package progress_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// lag sums a group's lag over the snapshots of all shards.
func lag(n *shardtest.Node, group string) (sum progress.Lag) {
	sum.Group = group
	for _, m := range n.Machines {
		for _, l := range m.Snapshot().Lags {
			if l.Group == group {
				sum.Add(&l)
			}
		}
	}
	return sum
}

func wantLag(n *shardtest.Node, records int64, age time.Duration) {
	n.T.Helper()
	lag(n, "g") // starts the disk reads
	n.RunUntilIdle()
	got := lag(n, "g")
	got.StalledNanos, got.Active = 0, 0 // see wantStall
	if want := (progress.Lag{Group: "g", Partitions: 2, Records: records, Nanos: int64(age)}); got != want {
		n.T.Fatalf("the lag is %+v (%v), want %+v (%v)", got, time.Duration(got.Nanos), want, age)
	}
}

// Lag counts a group's uncommitted records and the age of the oldest, even without recent scrapes
// and after a restart.
func TestGroupLag(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 2)
	produce := func(partition int) {
		n.One(n.ProduceRequest(topic.Partitions[partition].ID,
			shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	}
	commit := func(partition int, offset int64) {
		n.Own(topic.Partitions[partition].ID, "g", 1)
		n.MustCommittedOffset(topic.Partitions[partition].ID,
			mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: offset})
	}
	advance := func(d time.Duration) {
		n.Clock.Advance(d)
		n.RunUntilIdle()
	}
	produce(0) // 0 to 9
	advance(time.Minute)
	produce(1)
	advance(10 * time.Second)
	// The group takes over partition 0, but has not committed anything yet.
	n.MustCommittedOffset(topic.Partitions[0].ID, mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 1})
	commit(1, 10)
	wantLag(n, 10, 70*time.Second)
	commit(0, 4)
	wantLag(n, 6, 70*time.Second)
	advance(10 * time.Second)
	produce(0) // 10 to 19
	advance(10 * time.Second)
	wantLag(n, 16, 90*time.Second)
	commit(0, 12) // after the older ones
	wantLag(n, 8, 10*time.Second)
	advance(time.Second)
	wantLag(n, 8, 11*time.Second)

	advance(time.Hour - shardtest.PowerLoss(n)) // so that nothing is in memory any more
	wantLag(n, 8, time.Hour+11*time.Second)
	produce(1)
	wantLag(n, 18, time.Hour+11*time.Second)
	commit(0, 20)
	advance(5 * time.Second)
	wantLag(n, 10, 5*time.Second)
	commit(1, 20)
	wantLag(n, 0, 0)
	if lag(n, "h") != (progress.Lag{Group: "h"}) {
		t.Error("a group that there is not has a lag")
	}
}

// A stopping machine starts no reads for a scrape or for a pass in progress.
func TestLagDuringShutdown(t *testing.T) {
	n := shardtest.New(t, 1)
	id := n.Create("orders", 1).Partitions[0].ID
	n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	n.Own(id, "g", 1)
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g", Owner: 1, Offset: 4})
	n.Clock.Advance(time.Hour) // so that nothing is in memory any more
	n.RunUntilIdle()
	m := n.Machines[0]
	m.Stop()
	n.RunUntilIdle()
	m.Snapshot()
	*m.Parts(0).Progress.Lag.Machine() = m.Parts(0).Progress
	m.Parts(0).Progress.Lag.Expire()
	if *m.Parts(0).Progress.Lag.Running() || m.Parts(0).Progress.Lag.Looks().Reading() != 0 ||
		n.Disks[0].Pending() {
		t.Errorf("a machine that has stopped reads for a page: %d looks",
			m.Parts(0).Progress.Lag.Looks().Reading())
	}
}

// One snapshot scans a bounded number of offsets and reports a bounded number of groups. The other
// groups are summed, and all are eventually counted.
func TestLagOfManyGroups(t *testing.T) {
	t.Run("of many partitions", func(t *testing.T) { lagOfManyGroups(t, 500, 3_000, 40) })
	t.Run("of one partition", func(t *testing.T) { lagOfManyGroups(t, 1, 20_000, 1) })
}

func lagOfManyGroups(t *testing.T, partitions, groups, each int) {
	// partitions per group
	n := shardtest.New(t, 1)
	topic := n.Create("orders", uint32(partitions))
	m := n.Machines[0]
	n.One(n.ProduceRequest(topic.Partitions[7%partitions].ID,
		shardtest.BatchSpec{Records: 10, Value: 5, Producer: -1}))
	for i := range topic.Partitions {
		_, _ = n.CommittedOffset(topic.Partitions[i].ID, mail.CommittedOffset{Group: "g"}) // creates the table
		m.Parts(topic.Partitions[i].ID).Offsets.Register()
	}
	for g := range groups {
		for k := range each {
			table := &m.Parts(topic.Partitions[(g+k)%partitions].ID).Offsets.Table
			table.Apply(&offsetstate.Entry{Kind: offsetstate.Seek, Group: fmt.Sprintf("g-%05d", g),
				Epoch: 1, Offset: 0})
		}
	}
	scanned := func() (entries int) { // by this pass
		entries = m.Parts(0).Progress.Lag.Others().Partitions
		for _, sum := range m.Parts(0).Progress.Lag.Sums() {
			entries += sum.Partitions
		}
		return entries
	}
	s := m.Snapshot()
	if len(s.Lags) != 0 || scanned() > progress.LagEntriesNow {
		t.Fatalf("the first snapshot has looked at %d offsets and shows %d groups", scanned(),
			len(s.Lags))
	}
	for turns := 0; *m.Parts(0).Progress.Lag.Running(); turns++ {
		before := scanned()
		n.Clock.Advance(5 * time.Millisecond)
		n.Turn()
		if after := scanned(); *m.Parts(0).Progress.Lag.Running() &&
			after-before > progress.LagEntriesMax ||
			turns > groups*each/progress.LagEntriesMax*2 {
			t.Fatalf("turn %d has looked at %d offsets", turns, after-before)
		}
	}
	limit := groups * each / partitions // of one partition
	s = m.Snapshot()
	if len(s.Lags) != progress.ReportedGroupsMax {
		t.Fatalf("%d groups are shown", len(s.Lags))
	}
	for i, l := range s.Lags {
		if want := (progress.Lag{Group: fmt.Sprintf("g-%05d", i),
			Partitions: each}); l.Group != want.Group || l.Partitions != each {
			t.Fatalf("group %d is shown as %+v", i, l)
		}
	}
	if s.LagOthers.Partitions != (groups-progress.ReportedGroupsMax)*each ||
		s.LagOthers.Records != int64(limit*10-10*shown(s)) {
		t.Errorf("the others are %+v", s.LagOthers)
	}
}

// shown is the number of reported groups that have lag.
func shown(s *shard.Snapshot) (behind int) {
	for _, l := range s.Lags {
		behind += int(l.Records / 10)
	}
	return behind
}

// A pass keeps its position when a topic is deleted, and counts nothing twice.
func TestLagWhileATopicIsDeleted(t *testing.T) {
	n := shardtest.New(t, 1)
	for _, name := range []string{"a", "b"} {
		topic := n.Create(name, 20)
		for i := range topic.Partitions {
			n.MustCommittedOffset(topic.Partitions[i].ID,
				mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 1})
		}
	}
	m := n.Machines[0]
	m.Snapshot()
	*m.Parts(0).Progress.Lag.Machine(), *m.Parts(0).Progress.Lag.Running(),
		*m.Parts(0).Progress.Lag.Next(), *m.Parts(0).Progress.Lag.ByName() = m.Parts(0).Progress,
		true, 0, map[string]*progress.Lag{}
	m.Parts(0).Progress.Lag.Step(2 * 30) // an offset and its partition
	if *m.Parts(0).Progress.Lag.Next() != 30 {
		t.Fatalf("the pass is at %d", *m.Parts(0).Progress.Lag.Next())
	}
	n.Admin(&proto.DeleteTopicRequest{Name: "a"})
	n.RunUntilIdle()
	for *m.Parts(0).Progress.Lag.Running() {
		m.Parts(0).Progress.Lag.Step(10)
	}
	if got := m.Parts(0).Progress.Lag.Done[0].Partitions; got != 40 {
		// a's partitions were counted before the deletion
		t.Errorf("%d partitions were counted", got)
	}
	if got := lag(n, "g").Partitions; got != 20 {
		t.Errorf("%d partitions are left", got)
	}
}

// LagMarks keeps a bounded number of marks. It never overestimates a record's age, and it reports
// when its estimate may be much too low.
func TestLagMarks(t *testing.T) {
	const second = int64(time.Second)
	for _, every := range []int{1, 15, 600} { // seconds between scrapes; one record arrives each second
		var marks progress.LagMarks
		now := int64(0)
		for i := range 20_000 {
			if now = int64(i) * second; i%every == 0 {
				marks.Note(core.Offset(i+1), now)
			}
			if i == 10_000 {
				marks.Learn(700, 702, 701*second, now)
			}
			if len(marks) > progress.LagMarksMax {
				t.Fatalf("%d marks", len(marks))
			}
		}
		now = 20_000 * second
		marks.Note(20_000, now)
		asked := 0
		check := func() {
			for offset := range 20_000 {
				age, imprecise := marks.Age(core.Offset(offset), now)
				truth := now - int64(offset)*second
				if age > truth || !imprecise && truth-age > max(progress.LagDoubt,
					age/progress.LagDoubtPart)+second {
					t.Fatalf("a page each %d s, offset %d: age %v (doubt: %v), in truth %v", every,
						offset, time.Duration(age), imprecise, time.Duration(truth))
				}
				if imprecise {
					asked++
					marks.Learn(core.Offset(offset), core.Offset(offset)+1, int64(offset)*second,
						now)
				}
				if len(marks) > progress.LagMarksMax {
					t.Fatalf("%d marks", len(marks))
				}
			}
		}
		check()
		first := asked
		check()
		if again := asked - first; again > 20_000/50 {
			t.Errorf("a page each %d s: %d looks, and once more %d", every, first, again)
		}
		if age, _ := marks.Age(20_000, now); age != 0 {
			t.Errorf("a record that is not there has age %d", age)
		}
		marks.Note(10, now+second)
		if age, _ := marks.Age(20, now+second); age != 0 || len(marks) > 10 {
			t.Errorf("records that were cut have age %d, and %d marks", age, len(marks))
		}
	}
	var marks progress.LagMarks
	for i := range core.Offset(50) {
		marks.Note(i+1, int64(i)*second)
	}
	if marks.Trim(40); len(marks) != 11 {
		t.Errorf("%d marks are left", len(marks))
	}
}

func TestAGroupsMirroredPartitionsAreCounted(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Own(n.Create("local", 1).Partitions[0].ID, "g", 1)
	n.Own(n.Create("copied", 1, "mirror", "true").Partitions[0].ID, "g", 1)
	if got := lag(n, "g"); got.Partitions != 2 || got.Mirrored != 1 {
		t.Errorf("got %+v, want 1 of 2 partitions to be mirrored", got)
	}
}
