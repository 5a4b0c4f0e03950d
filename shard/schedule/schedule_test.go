package schedule_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const year = 365 * 24 * time.Hour

func after(d time.Duration) proto.Attributes { return proto.Attributes{Delay: d.Milliseconds()} }

func TestMessageIsNeverDeliveredEarly(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.pass(900 * time.Microsecond)
	n.schedule(record("", "delay", after(time.Second)),
		record("", "at", proto.Attributes{DeliverAt: n.now() + 1001}))
	n.pass(time.Second - time.Microsecond)
	same(t, "listed", n.listed(), []string{"delay", "at"})
	same(t, "delivered", n.delivered(), nil)
	n.pass(5 * time.Millisecond)
	same(t, "delivered", n.delivered(), []string{"delay", "at"})
}

func TestAMessageArrivesAsItWasSent(t *testing.T) {
	n := newNode(t, 64, 3)
	due := n.now() + 50
	sent := record("", "", proto.Attributes{DeliverAt: due, ID: []byte("7"), Priority: 2},
		header("a", "b"), header(proto.HeaderDeliverPartition, "2"))
	sent.Value = []byte(strings.Repeat("v", 5000))
	n.schedule(sent)
	// Lowering the size limit does not affect messages that were already accepted.
	n.must(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterTopicRequest{Name: "t",
		Set: []proto.TopicConfig{{Key: "max.message.bytes", Value: "4096"}}}})
	n.pass(time.Second)
	got := n.records(2)
	if len(got) != 1 || got[0].Timestamp != due || !slices.Equal(got[0].Value, sent.Value) ||
		fmt.Sprintf("%s", got[0].Headers) != "[{a b} {mq-id 7} {mq-priority 2}]" {
		t.Fatalf("%.300s", fmt.Sprintf("%+v", got))
	}
}

func TestPowerLossAtEachStepOfADelivery(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	var want []string
	for turns := range 16 {
		want = append(want, fmt.Sprint(turns))
		n.schedule(record("", want[turns], after(time.Second)))
		n.Clock.Advance(2 * time.Second)
		for range turns {
			n.Turn()
		}
		n.crash(uint64(turns), 0)
	}
	same(t, "delivered", n.delivered(), want)
}

func TestAClockThatIsSetBackLosesNothing(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.schedule(record("", "first", after(time.Second)))
	n.pass(2 * time.Second)
	n.Clock.Wall -= int64(time.Hour)
	n.RunUntilIdle()
	n.schedule(record("", "second", after(time.Second)), record("", "third", after(time.Minute)))
	n.pass(2 * time.Second)
	n.crash(1, time.Minute)
	same(t, "delivered", n.delivered(), []string{"first", "second", "third"})
}

func TestCanceledMessagesAreRemovedAndLaterOnesStay(t *testing.T) {
	n := newNode(t, 64, 1)
	n.schedule(record("a", "a1", after(time.Hour)), record("b", "b1", after(2*time.Hour)))
	n.RunUntilIdle()
	n.cancel(false, "b")
	n.cancel(true, "a") // an ID does not match a key
	n.schedule(record("b", "b2", after(3*time.Hour)))
	n.pass(11 * time.Second)
	if s := n.stats(); s.Messages != 2 || s.Cancels != 0 {
		t.Fatalf("%+v", s)
	}
	n.crash(1, 4*time.Hour)
	same(t, "delivered", n.delivered(), []string{"a1", "b2"})
}

func TestCancelAllSparesLaterMessagesAndSchedules(t *testing.T) {
	n := newNode(t, 64, 1)
	n.schedule(record("a", "a1", after(time.Hour)), record("", "no key", after(2*time.Hour)))
	n.RunUntilIdle() // these two are in a run, and the next is in the memtable
	n.schedule(record("b", "b1", after(time.Minute)))
	n.must(n.command(&proto.AlterScheduleRequest{
		Schedule: proto.RecurringSchedule{Name: "rare", Cron: "0 0 * 2 MON#5",
			Message: proto.ScheduledMessage{Partition: -1}}}))
	n.must(n.command(&proto.CancelScheduledRequest{All: true}))
	n.schedule(record("a", "a2", after(3*time.Hour)))
	n.crash(1, 0)
	same(t, "listed", n.listed(), []string{"a2"})
	n.pass(11 * time.Second)
	if s := n.stats(); s.Messages != 1 || s.Cancels != 0 || s.Schedules != 1 {
		t.Fatalf("%+v", s)
	}
	n.crash(2, 4*time.Hour)
	same(t, "delivered", n.delivered(), []string{"a2"})
}

func TestTooManyCancelsAreRejectedTemporarily(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	large := strings.Repeat("k", proto.CancelBytesMax)
	n.Held = true
	for range 64 {
		r := n.command(&proto.CancelScheduledRequest{
			Matches: []proto.ScheduledMatch{{Value: []byte(large)}}})
		n.Send(&r)
	}
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 1 || got[0].Err.Code != proto.CodeOverloaded {
		t.Fatalf("%+v", got)
	}
	n.Held = false
	n.RunUntilIdle()
	n.Responses()
	n.cancel(false, large)
}

func TestMessageForNextYearDoesNotPinDiskSpace(t *testing.T) {
	n := newNode(t, 16<<10, 1, "retention.ms", "10s")
	n.schedule(record("", "next year", after(year)))
	for range 60 {
		n.schedule(record("", strings.Repeat("x", 50<<10), after(time.Second)))
		n.pass(10 * time.Second)
	}
	if size := n.Owner(n.id).Parts(n.id).Log.SizeBytes(); size > 3<<20 {
		t.Fatalf("of 9 MiB that were written, the schedule topic keeps %d bytes", size)
	}
	n.pass(time.Minute)
	n.crash(1, year)
	same(t, "delivered", n.delivered(), []string{"next year"})
}

// A single broker's log is rolled back to its durable point, and so is the table.
func TestAFailedWriteLosesNothing(t *testing.T) {
	n := newNode(t, 128<<10, 1)
	var want []string
	for skip := range 3 {
		for i := range 3 {
			want = append(want, fmt.Sprint(skip, i, strings.Repeat("x", 300<<10)))
			n.schedule(record("", want[len(want)-1], after(time.Second)))
		}
		n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskWrite, Path: n.segments(), Skip: skip,
			Count: 1})
		for range 4 {
			n.pass(time.Second)
		}
	}
	if n.Owner(n.id).Snapshot().RolledBack == 0 {
		t.Fatal("no write has failed")
	}
	same(t, "delivered", n.delivered(), want)
}

func (n *node) segments() string {
	return fmt.Sprintf("*%x*.log", n.View.TopicByName(proto.ScheduleTopic("t")).ID[:])
}

func TestCorruptionLosesOnlyItsBlock(t *testing.T) {
	n := newNode(t, 128<<10, 1)
	large := strings.Repeat("x", 300<<10)
	n.schedule(record("", large, after(time.Minute)))
	n.RunUntilIdle()
	n.Disks[0].Dir.FS.Inject(&mem.Fault{Kind: core.DiskWrite, Path: n.segments(), Count: 100,
		Action: mem.FaultFlip, Bit: 8 * 200 << 10})
	n.schedule(record("", "lost"+large, after(time.Minute)))
	n.RunUntilIdle()
	n.Disks[0].Dir.FS.ClearFaults()
	n.schedule(record("", "last"+large, after(time.Minute)))
	n.RunUntilIdle()
	n.Stop()
	n.crash(1, time.Hour)
	for range 25 { // until the corruption is confirmed
		n.pass(time.Second)
	}
	same(t, "delivered", n.delivered(), []string{large, "last" + large})
	if n.Owner(n.id).Snapshot().ScheduledCorruptions == 0 || n.Alerts["ScheduledDamage"] == 0 {
		t.Fatal("the corruption is not counted, or raises no alert")
	}
	files, err := n.Disks[0].Dir.FS.List(format.PartitionDir(n.View.TopicByName(proto.ScheduleTopic("t")).ID, 0))
	marked := slices.ContainsFunc(files, func(e core.DirEntry) bool { return strings.HasSuffix(e.Name, format.KeepExtension) })
	if quarantined, _ := n.Disks[0].Dir.FS.List("quarantine"); err != nil || !marked && len(quarantined) == 0 {
		t.Errorf("the segment with the lost message is neither in quarantine nor marked for it: %v", err)
	}
}

func TestBriefWrongReadsLoseNothing(t *testing.T) {
	n := newNode(t, 64, 1)
	want := []string{strings.Repeat("a", 300<<10), strings.Repeat("b", 300<<10)} // a block each
	n.schedule(record("", want[0], after(time.Minute)), record("", want[1], after(time.Minute)))
	n.RunUntilIdle()
	n.Stop()
	n.crash(1, 0)
	n.pass(time.Second)
	fault := &mem.Fault{Kind: core.DiskRead, Path: n.segments(), Count: -1, Action: mem.FaultFlip, Bit: 8 * 20 << 10}
	n.Disks[0].Dir.FS.Inject(fault)
	for i := 0; fault.Hits() == 0 && i < 70; i++ {
		n.pass(time.Second)
	}
	for range 3 {
		n.pass(time.Second)
	}
	n.Disks[0].Dir.FS.ClearFaults()
	for range 70 {
		n.pass(time.Second)
	}
	if same(t, "delivered", n.delivered(), want); fault.Hits() == 0 {
		t.Fatal("no read has returned wrong bytes")
	}
}

func TestCatchingUpAfterADowntime(t *testing.T) {
	for catchUp, want := range map[proto.CatchUp][]int64{proto.CatchUpAll: {0, 1, 2, 3},
		proto.CatchUpLatest: {2, 3}, proto.CatchUpNone: {3}} {
		n := newNode(t, 1<<20, 1)
		set := n.command(&proto.AlterScheduleRequest{
			Schedule: proto.RecurringSchedule{Name: "s", Cron: "@hourly", CatchUp: catchUp}})
		first := n.must(set).(*proto.AlterScheduleResponse).NextDueMs
		n.crash(1, time.Duration(first-n.now())*time.Millisecond+150*time.Minute)
		n.must(set) // as each instance of an application does
		n.crash(2, 30*time.Minute+5*time.Second)
		var hours []int64
		for _, r := range n.records(0) {
			hours = append(hours, (r.Timestamp-first)/time.Hour.Milliseconds())
		}
		if !slices.Equal(hours, want) {
			t.Errorf("%v delivers the hours %v, want %v", catchUp, hours, want)
		}
	}
}

func TestScheduleTopicRejectsInvalidRequests(t *testing.T) {
	n := newNode(t, 1<<20, 2, "cleanup.policy", "compact", "max.message.bytes", "4096")
	soon := after(time.Second)
	partition := func(text string) mail.Request {
		return n.produceRequest(record("k", "", soon, header(proto.HeaderDeliverPartition, text)))
	}
	set := func(name string, catchUp proto.CatchUp, header string) mail.Request {
		return n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: name,
			Cron: "@daily", CatchUp: catchUp, Message: proto.ScheduledMessage{Key: []byte("k"),
				Headers: []proto.ScheduledHeader{{Key: []byte(header)}}}}})
	}
	direct := n.produceRequest(record("k", "", soon))
	direct.Partition = n.topic.Partitions[0].ID
	for want, r := range map[string]mail.Request{
		"366 days": n.produceRequest(record("k", "", soon),
			record("k", "", after(2*year))),
		"has no key": n.produceRequest(record("", "", soon)),
		"max.message.bytes": n.produceRequest(record("k", strings.Repeat("v", 4096),
			soon)),
		"has partitions 0 to 1":         partition("2"),
		"only digits":                   partition("-1"),
		"to the topic's schedule topic": direct,
		"only scheduled messages": n.ProduceRequest(n.id,
			shardtest.BatchSpec{Records: 1, Producer: -1}),
		"or trimming": {Kind: mail.RequestTrim, Partition: n.id, LeaderEpoch: -1,
			Offset: -1},
		"non-empty": n.command(&proto.CancelScheduledRequest{
			Matches: make([]proto.ScheduledMatch, 1)}),
		"invalid cursor":      n.command(&proto.DescribeScheduledRequest{Cursor: []byte{1}}),
		"schedule name":       set("a b", 0, "h"),
		"catch_up 3":          set("s", 3, "h"),
		"the only mq- header": set("s", 0, proto.HeaderID),
		"mq-priority is ":     set("s", 0, proto.HeaderPriority),
	} {
		if a := n.One(r); a.Err == nil || !strings.Contains(a.Err.Text, want) {
			t.Errorf("told %v, want %q", a.Err, want)
		}
	}
	same(t, "listed", n.listed(), nil)
}

func TestScheduledMessagesAreDeletedWithTheirTopic(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.schedule(record("", "old", after(time.Second)))
	n.must(mail.Request{Kind: mail.RequestAdmin, Body: &proto.DeleteTopicRequest{Name: "t"}})
	n.topic = n.Create("t", 1)
	n.pass(time.Minute)
	if n.View.Topics() != 1 || n.Owner(n.id).Parts(n.id).Partition != nil {
		t.Fatal("the schedule topic is left")
	}
	same(t, "delivered", n.delivered(), nil)
}

func TestAPartitionNeverForgetsItsScheduler(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.schedule(record("", "once", after(time.Second)))
	n.pass(2 * time.Second)
	id := n.topic.Partitions[0].ID
	released := slices.Clone(n.One(n.FetchRequest(id, 0)).Batches.Slices[0])
	for producer := range int64(4) { // others are forgotten after an hour
		n.pass(50 * time.Minute)
		n.must(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: producer}))
	}
	n.Owner(id).Message(&mail.Message{Kind: mail.MessageAppendInternal, Partition: id,
		From: n.Owner(n.id).Address(), Batch: released})
	same(t, "delivered", n.delivered(), []string{"once", "", "", "", ""})
}

func TestNewRunsAreMergedDuringAFullMerge(t *testing.T) {
	n := newNode(t, 64, 1) // a run for each batch, a block for each message
	var records []proto.Record
	var want []string
	for i := range 1200 {
		want = append(want, fmt.Sprintf("%030d", i))
		records = append(records, record("", want[i], after(time.Hour)))
	}
	n.schedule(records[:1120]...)
	n.RunUntilIdle()
	n.cancel(false, "none")
	n.Clock.Advance(time.Minute)
	for _, r := range records[1120:] {
		n.schedule(r)
	}
	if table := &n.Owner(n.id).Parts(n.id).Scheduler.Table; table.Cancels.Len() == 0 ||
		len(table.Runs) > 50 {
		t.Fatalf("%d cancels, %d runs", table.Cancels.Len(), len(table.Runs))
	}
	n.pass(2 * time.Hour)
	same(t, "delivered", n.delivered(), want)
}

func TestARejectedReadLosesNothing(t *testing.T) {
	n := newNode(t, 64, 1)
	want := []string{strings.Repeat("a", 300<<10), strings.Repeat("b", 300<<10)} // a block each
	n.schedule(record("", want[0], after(time.Minute)), record("", want[1], after(time.Minute)))
	n.RunUntilIdle()
	n.Stop()
	n.crash(1, 0)
	fault := &mem.Fault{Kind: core.DiskRead, Path: n.segments(), Count: -1}
	n.Disks[0].Dir.FS.Inject(fault)
	for range 600 {
		n.pass(time.Minute)
	}
	n.Disks[0].Dir.FS.ClearFaults()
	for range 6 {
		n.pass(5 * time.Second)
	}
	if same(t, "delivered", n.delivered(), want); fault.Hits() == 0 {
		t.Fatal("no read was refused")
	}
}

func TestIDsAreDeduplicatedWhenDue(t *testing.T) {
	n := newNode(t, 1<<20, 1, "dedup.window.ms", "1h")
	for _, value := range []string{"a1", "a2", "b1"} {
		n.schedule(record("", value, proto.Attributes{ID: []byte(value[:1]), Delay: 1}))
		n.pass(time.Second)
	}
	same(t, "delivered", n.delivered(), []string{"a1", "b1"})
}

func TestNothingLeavesBeforeItsReleaseIsCommitted(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	n.schedule(record("", "v", after(time.Second)))
	n.RunUntilIdle()
	n.Held = true
	n.pass(2 * time.Second)
	n.pass(2 * time.Second)
	if id := n.topic.Partitions[0].ID; n.Owner(id).Parts(id).Log.EndOffset() != 0 {
		t.Fatal("it is appended to its topic")
	}
	if late := time.Duration(n.stats().LateNanos); late != 2999*time.Millisecond {
		t.Errorf("it is said to be %v late", late)
	}
	n.Held = false
	same(t, "delivered", n.delivered(), []string{"v"})
}

func TestAMessageIsListedOrInTransitOrInItsTopic(t *testing.T) {
	n := newNode(t, 1<<20, 1)
	id, seen := n.topic.Partitions[0].ID, 0
	for turns := range 12 {
		due := n.now() + 1000
		n.schedule(record("", "v", proto.Attributes{DeliverAt: due}))
		n.Clock.Advance(2 * time.Second)
		for range turns {
			n.Turn()
		}
		describe := n.command(&proto.DescribeScheduledRequest{MessagesMax: 1})
		page := n.must(describe).(*proto.DescribeScheduledResponse)
		if way := page.InTransit; way != nil && way.FromMs == due && way.ToMs == due {
			seen++
		} else if len(page.Messages)+int(n.Owner(id).Parts(id).HighWatermark()) != turns+1 {
			t.Fatalf("after %d turns it is nowhere: %+v", turns, page)
		}
		if n.RunUntilIdle(); n.must(describe).(*proto.DescribeScheduledResponse).InTransit != nil {
			t.Fatal("it stays in transit")
		}
	}
	if seen == 0 {
		t.Error("none was seen in transit")
	}
}

func TestBlocksStayWithinTheShardsMemory(t *testing.T) {
	n := newNode(t, 32<<10, 1)
	const runs, each = 12, 300
	want := make([]string, runs*each)
	first := n.now() + time.Hour.Milliseconds()
	for run := range runs {
		var records []proto.Record
		for i := run; i < len(want); i += runs {
			want[i] = fmt.Sprintf("%080d", i)
			records = append(records,
				record("", want[i], proto.Attributes{DeliverAt: first + int64(i)}))
		}
		n.schedule(records...)
		n.RunUntilIdle()
	}
	const budget = 4 << 10
	if held := n.stats().MemoryBytes; held < 2*budget {
		t.Fatalf("%d bytes are held without need to save", held)
	}
	n.Owner(n.id).Options.MemoryBytes = 4 * budget
	same(t, "listed", n.listed(), want)
	n.Clock.Advance(time.Hour)
	for range 8 {
		if n.pass(500 * time.Millisecond); n.stats().MemoryBytes > budget {
			t.Fatalf("%d bytes are held", n.stats().MemoryBytes)
		}
	}
	same(t, "delivered", n.delivered(), want)
}
