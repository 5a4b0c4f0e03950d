package diskfault

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// judge compares the broker with the model, restarts all nodes, and compares them again. The restart loses
// everything that was not fsynced. It follows a crash or a clean shutdown.
func (r *run) judge(crash bool) {
	r.start()
	r.check()
	r.Note("the final restart")
	if crash {
		r.kill(r.Nodes...)
	} else {
		r.stop(r.Nodes...)
	}
	r.dropUnsynced(r.Nodes...)
	r.Plan.DiskFaults = false // no process may exit by itself anymore
	r.stage = "after a restart"
	r.start()
	r.check()
	r.stop(r.Nodes...)
	if !r.scene.corrupts {
		r.checkNothingIsCorrupt()
	}
	if len(r.complaints) > 0 {
		r.stage = "no data is lost, but"
		r.fail("%s", r.complaints[0])
	}
}

func (r *run) check() {
	for _, t := range r.topics {
		if t.deleted {
			r.await(func() string { return unless(r.partition(t.name) == nil, t.name+" still exists") })
			continue
		}
		if r.NewestView() != nil && !r.Clustered && r.partition(t.name) == nil {
			r.fail("lost: the topic %s is gone", t.name)
		}
		r.checkTopic(t)
	}
	for _, n := range r.Nodes {
		r.checkCounters(n)
	}
}

func (r *run) checkTopic(t *topic) {
	if start := r.listOffset(t, proto.OffsetKindEarliest, 0); start != t.start {
		r.fail("%s starts at offset %d, want %d", t.name, start, t.start)
	}
	if t.tiered { // only the leader reads the bucket
		r.checkMessages(t, r.leaderOf(t.name))
		r.verifyBucket(t)
	} else {
		for _, n := range r.replicas(t) {
			r.checkMessages(t, only(n))
		}
	}
	r.checkLookups(t)
	r.checkIDs(t)
	r.checkCommit(t)
	if problem := r.wrongJob(t); problem != "" {
		r.fail("%s", problem)
	}
}

func (r *run) checkMessages(t *topic, from func() *world.Node) {
	records := r.read(t, from)
	if t.compacted {
		records = latestValues(records)
	}
	want := t.retained()
	for i, m := range want {
		at := slices.IndexFunc(records, func(got record) bool {
			return got.key == m.key && (got.offset == m.offset || m.offset == forwarded) && bytes.Equal(got.value, m.value())
		})
		if at < 0 {
			r.fail("lost: %s on %v lacks %v; it has %d of %d messages", t.name, from(), m, i+len(records), len(want))
		}
		records = slices.Delete(records, at, at+1)
	}
	if len(records) > 0 {
		r.fail("%s on %v has %d messages that are deleted or duplicates, such as key %s at offset %d",
			t.name, from(), len(records), records[0].key, records[0].offset)
	}
}

// latestValues returns each key's last record, unless that is a tombstone.
func latestValues(records []record) []record {
	latest := map[string]int64{}
	for _, m := range records {
		latest[m.key] = m.offset
	}
	return slices.DeleteFunc(slices.Clone(records), func(m record) bool { return latest[m.key] != m.offset || m.value == nil })
}

// lookupsMax is the number of time lookups in a topic. They are spread evenly over its messages.
const lookupsMax = 6

func (r *run) checkLookups(t *topic) {
	want := t.retained()
	for i := 0; i < len(want); i += len(want)/lookupsMax + 1 {
		m := want[i]
		if m.offset == forwarded || m.offset >= t.lost.BaseOffset && t.lost.NextOffset > 0 {
			return
		}
		got := r.listOffset(t, proto.OffsetKindTimestamp, m.timestamp())
		if 0 <= got && got < m.offset && r.injector.mayReportCorruption() { // a lookup stops at records that look corrupt
			r.sleep(r.injector.busyUntil + recheckTime - r.Clock.Elapsed)
			got = r.listOffset(t, proto.OffsetKindTimestamp, m.timestamp())
		}
		if got != m.offset {
			r.fail("a time lookup in %s finds offset %d for %v", t.name, got, m)
		}
	}
}

// checkIDs sends every message ID again.
func (r *run) checkIDs(t *topic) {
	again := slices.DeleteFunc(t.retained(), func(m message) bool { return !m.hasID })
	if len(again) == 0 {
		return
	}
	for i := range again {
		again[i].bytes = 8
	}
	response := ask[*proto.ProduceResponse](r, r.leaderOf(t.name), &proto.ProduceRequest{TopicID: t.id, LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: r.batch(again, 0)})
	for i, m := range again {
		if response.Dropped == nil || !slices.Contains(response.Dropped.Duplicates, proto.DuplicateRecord{Position: uint32(i), Offset: m.offset}) {
			r.fail("%s has forgotten the ID of %v, and stores it twice", t.name, m)
		}
	}
}

func (r *run) checkCommit(t *topic) {
	if t.committed == 0 {
		return
	}
	got := ask[*proto.FetchOffsetsResponse](r, r.leaderOf(t.name), &proto.FetchOffsetsRequest{Group: t.group(),
		Items: []proto.FetchOffsetsItem{{TopicID: t.id, OwnerEpoch: -1}}}).Items[0].Committed
	if got != t.committed {
		r.fail("the committed offset of %s is %d, want %d", t.name, got, t.committed)
	}
}

var corruptionWords = regexp.MustCompile(`corrupt|damage|quarantin|bad sector`)

// checkLog collects the warnings that call data corrupt.
func (r *run) checkLog(n *world.Node, line slog.Record) {
	if !r.scene.corrupts && !r.injector.misreads() && line.Level >= slog.LevelWarn && corruptionWords.MatchString(line.Message) &&
		!strings.HasPrefix(line.Message, "cannot read") {
		r.complaints = append(r.complaints, fmt.Sprintf("%v logs %q", n, line.Message))
	}
}

func (r *run) checkCounters(n *world.Node) {
	if n.State != world.NodeUp || r.scene.corrupts || r.injector.misreads() {
		return
	}
	for _, snapshot := range n.Step.Snapshots() {
		s := &snapshot.Store
		if count := s.Corruptions + s.JournalCorruptions + s.Quarantined + s.ScrubRecords + s.ScrubFiles + s.ScrubIndexes + s.ScrubStates; count > 0 {
			r.complaints = append(r.complaints, fmt.Sprintf("the metrics of %v count %d corrupt or quarantined items", n, count))
		}
	}
}

func (r *run) checkNothingIsCorrupt() {
	for _, n := range r.Nodes {
		var report strings.Builder
		if sum, err := inspect.Verify(n.Files, inspect.NewReport(&report, false)); err != nil || !sum.Healthy() {
			r.fail("the data directory of %v is corrupt (%v): %s", n, err, &report)
		}
		entries, err := n.Files.List(datadir.QuarantineDir)
		if len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.fail("%v has quarantined %v (%v); %v", n, entries, err, r.complaints)
		}
	}
}

type storeStats = segment.Stats

// expect checks that a scene has made a node do what it is about. A fault may prevent that, or reset the counters.
func (r *run) expect(n *world.Node, what string, happened func(*storeStats) bool) {
	if r.injector.fault == nil && !slices.ContainsFunc(n.Step.Snapshots(), func(s *shard.Snapshot) bool { return happened(&s.Store) }) {
		r.fail("the scene has not caused %s on %v", what, n)
	}
}
