package schedule_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

var sourceID = [16]byte{1}

func (n *node) export(s proto.ScheduledSelection) *proto.ExportScheduledResponse {
	return n.must(n.command(&proto.ExportScheduledRequest{Selection: s})).(*proto.ExportScheduledResponse)
}

func (n *node) summary() *proto.ExportScheduledResponse { return n.export(proto.ScheduledSelection{}) }

// nextPage returns the request that copies a source's new messages, which must fit in one page.
func (n *node) nextPage(source *node) *proto.ImportScheduledRequest {
	next := n.summary().Copy
	next.BelowOffset = source.summary().EndOffset
	page := source.export(next)
	return &proto.ImportScheduledRequest{SourceID: sourceID, Page: &proto.ScheduledPage{Selection: next,
		Last: page.Last, BlockBytes: uint32(len(page.Block)), BlockChecksum: proto.CRC(page.Block), Piece: page.Block}}
}

func (n *node) setMirror(value string) {
	if err := n.Admin(&proto.AlterTopicRequest{Name: "t", Set: []proto.TopicConfig{{Key: "mirror", Value: value}}}).Err; err != nil {
		n.T.Fatal(err)
	}
}

func TestAStandbyDeliversNothingUntilItIsPromoted(t *testing.T) {
	source, standby := newNode(t, 4<<10, 1), newNode(t, 4<<10, 1, "mirror", "true")
	source.must(source.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "c", Cron: "@daily",
		Message: proto.ScheduledMessage{Partition: -1, Value: []byte("cron")}}}))
	want := []string{"cron", "own"}
	for round := range 70 { // both clusters flush and merge
		for i := range 5 {
			want = append(want, fmt.Sprint(round, i))
			source.schedule(record("", want[len(want)-1], after(time.Duration(5-i)*time.Hour)), record("", "soon", after(time.Minute)))
		}
		request := standby.nextPage(source)
		if standby.must(standby.command(request)); round%20 == 0 {
			standby.crash(uint64(round), 0)
			shardtest.WantCode(t, standby.One(standby.command(request)).Err, proto.CodeStaleEpoch)
		}
	}
	source.schedule(record("canceled", "canceled", after(100*time.Hour)))
	standby.must(standby.command(standby.nextPage(source)))
	source.pass(2 * time.Minute)
	s := source.summary()
	standby.must(standby.command(&proto.ImportScheduledRequest{SourceID: sourceID, Released: s.Released, Schedules: s.Schedules}))
	shardtest.WantCode(t, standby.One(standby.command(&proto.CancelScheduledRequest{All: true})).Err, proto.CodeInvalidRequest)
	standby.crash(1, 48*time.Hour)
	if got, stats := standby.listed(), standby.stats(); !slices.Equal(got, source.listed()) || stats.LateNanos != 0 ||
		stats.Messages != 351 || len(standby.delivered()) > 0 {
		t.Fatalf("the standby lists %d messages and has %+v, want the source's 351 and none late", len(got), stats)
	}

	standby.setMirror("false")
	standby.cancel(false, "canceled")
	standby.schedule(record("", "own", after(time.Second)))
	for range 10 {
		standby.pass(time.Second)
	}
	if left := standby.listed(); len(left) > 0 {
		t.Errorf("the messages %v are still pending", left)
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(standby.delivered())); !slices.Equal(got, want) {
		t.Errorf("delivered %v, want %v", got, want)
	}
	for _, mirror := range []string{"false", "true"} {
		standby.setMirror(mirror)
		shardtest.WantCode(t, standby.One(standby.command(standby.nextPage(source))).Err, proto.CodeInvalidRequest)
	}
}

func TestAStandbyRejectsIncompleteBlocks(t *testing.T) {
	source, standby := newNode(t, 4<<10, 1), newNode(t, 4<<10, 1, "mirror", "true")
	source.schedule(record("key", "value", after(time.Hour), header("a", "b")))
	request := standby.nextPage(source)
	p, block := request.Page, request.Page.Piece
	for n := 1; n < len(block); n++ {
		p.Piece, p.BlockBytes, p.BlockChecksum = block[:n], uint32(n), proto.CRC(block[:n])
		shardtest.WantCode(t, standby.One(standby.command(request)).Err, proto.CodeInvalidRequest)
	}
	p.Piece, p.PieceStart, p.BlockBytes, p.BlockChecksum = block[5:], 5, uint32(len(block)), proto.CRC(block)
	shardtest.WantCode(t, standby.One(standby.command(request)).Err, proto.CodeStaleEpoch)
	for _, piece := range [][2]int{{0, 5}, {0, 5}, {5, len(block)}} {
		p.Piece, p.PieceStart = block[piece[0]:piece[1]], uint32(piece[0])
		standby.must(standby.command(request))
	}
	if got := standby.listed(); !slices.Equal(got, []string{"value"}) {
		t.Errorf("the standby lists %v, want the message once", got)
	}
}

func (n *node) mirrorOf(source core.TopicID) {
	set := []proto.TopicConfig{{Key: "mirror", Value: "true"}, {Key: "mirror.source.id", Value: source.String()}}
	if err := n.Admin(&proto.AlterTopicRequest{Name: "t", Set: set}).Err; err != nil {
		n.T.Fatal(err)
	}
}

func TestADemotedTopicReplacesItsMessagesWithTheNewSources(t *testing.T) {
	for _, crashes := range []bool{false, true} {
		source, demoted := newNode(t, 4<<10, 1), newNode(t, 4<<10, 1, "retention.ms", "7d")
		demoted.schedule(record("", "before", after(time.Second)))
		for i := range 300 { // some are sorted into runs
			demoted.schedule(record("", fmt.Sprint("stale ", i), after(time.Hour)))
		}
		demoted.must(demoted.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "c", Cron: "@daily",
			Message: proto.ScheduledMessage{Partition: -1, Value: []byte("cron")}}}))
		demoted.pass(2 * time.Second)
		demoted.mirrorOf(demoted.topic.ID)
		demoted.pass(48 * time.Hour)
		if got := demoted.delivered(); len(got) != 1 || demoted.stats().LateNanos != 0 {
			t.Fatalf("a demoted topic has the messages %v and %+v, want only the earlier one, and none late", got, demoted.stats())
		}
		source.schedule(record("", "copied", after(time.Minute))) // the demoted topic has released the same position
		shardtest.WantCode(t, demoted.One(demoted.command(demoted.nextPage(source))).Err, proto.CodeInvalidRequest)
		shardtest.WantCode(t, demoted.One(demoted.command(&proto.CancelScheduledRequest{All: true})).Err, proto.CodeInvalidRequest)

		demoted.mirrorOf(core.TopicID{9})
		demoted.must(demoted.command(demoted.nextPage(source)))
		demoted.must(demoted.command(&proto.ImportScheduledRequest{SourceID: sourceID}))
		if crashes {
			demoted.crash(1, time.Second)
		}
		demoted.setMirror("false")
		demoted.schedule(record("", "after", after(time.Second)))
		for range 5 {
			demoted.pass(time.Second)
		}
		if got, want := demoted.delivered(), []string{"before", "copied", "after"}; !slices.Equal(got, want) {
			t.Errorf("delivered %.200v, want %v", fmt.Sprint(got), want)
		}
	}
}

func TestAnImportWithoutAScheduleTopicGivesWayToTheFirstOne(t *testing.T) {
	source, demoted := newNode(t, 4<<10, 1), newNode(t, 4<<10, 1)
	demoted.schedule(record("", "stale", after(time.Second)))
	demoted.mirrorOf(core.TopicID{9})
	nothing := func() *proto.ImportScheduledRequest { return &proto.ImportScheduledRequest{SourceID: core.TopicID{9}} }
	demoted.must(demoted.command(nothing()))
	demoted.crash(1, time.Second)
	demoted.must(demoted.command(nothing()))
	source.schedule(record("", "copied", after(time.Second)))
	demoted.must(demoted.command(demoted.nextPage(source)))
	shardtest.WantCode(t, demoted.One(demoted.command(nothing())).Err, proto.CodeInvalidRequest) // from a slower mirror
	demoted.setMirror("false")
	demoted.schedule(record("", "after", after(2*time.Second)))
	shardtest.WantCode(t, demoted.One(demoted.command(nothing())).Err, proto.CodeInvalidRequest)
	for range 5 {
		demoted.pass(time.Second)
	}
	if got, want := demoted.delivered(), []string{"copied", "after"}; !slices.Equal(got, want) {
		t.Errorf("delivered %v, want %v", got, want)
	}
}

func TestAScheduleThatTheSourceLacksIsLoggedWithoutItsMessage(t *testing.T) {
	n := newNode(t, 4<<10, 1)
	n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "report", Cron: "@daily", TimeZone: "UTC",
		Message: proto.ScheduledMessage{Partition: -1, Key: []byte("secret"), Value: []byte("secret")}}}))
	n.mirrorOf(core.TopicID{9})
	var log strings.Builder
	n.Owner(n.id).Ports.Log = slog.New(slog.NewTextHandler(&log, nil))
	for range 2 {
		n.must(n.command(&proto.ImportScheduledRequest{SourceID: sourceID}))
	}
	if got := log.String(); strings.Count(got, "topic=t schedule=report cron=@daily time_zone=UTC") != 1 || strings.Contains(got, "secret") {
		t.Errorf("want one line with the schedule and without its message, got %q", got)
	}
}
