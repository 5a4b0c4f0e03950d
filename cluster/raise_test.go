package cluster

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func raise(t *testing.T, m *Metadata) Raised {
	t.Helper()
	command := &FeatureRaise{core.LevelNewest}
	if err := m.Fits(command); err != nil {
		t.Fatal(err)
	}
	change, err := m.Apply(command)
	if err != nil || m.FeatureLevel() != core.LevelNewest || m.NeedsRaise() {
		t.Fatalf("the raise returned %v, and the metadata is at %v", err, m.FeatureLevel())
	}
	for name, topic := range restored(t, m).byName.all {
		if applied, _ := m.byName.get(name); applied.Config != topic.Config {
			t.Errorf("topic %s has other settings on a node that got a snapshot", name)
		}
	}
	return change.Raised
}

func TestRaiseKeepsItsEncoding(t *testing.T) {
	if got := hex.EncodeToString(AppendCommand(nil, &FeatureRaise{core.LevelSafeDefaults})); got != "0124000f" {
		t.Errorf("the command is %s, was 0124000f", got)
	}
}

func TestOnlyDataBelowTheFloorNeedsARaise(t *testing.T) {
	if NewMetadata(Options{}).NeedsRaise() {
		t.Error("a new data directory needs a raise")
	}
	for level := core.LevelFirst; level <= core.LevelNewest; level++ {
		m := newTestMetadata(t)
		applyAll(t, m, &FeatureFinalize{level})
		if got := m.NeedsRaise(); got != (level < core.LevelFloor) {
			t.Errorf("at level %d, NeedsRaise returns %v", level, got)
		}
	}
}

func TestRaiseMigratesLikeFinalizing(t *testing.T) {
	for level := core.LevelFirst; level < core.LevelFloor; level++ {
		m := newTestMetadata(t)
		applyAll(t, m, &FeatureFinalize{level},
			&TopicCreate{Topic: topicID(1), Name: "jobs.dead", Partitions: 1, Leader: 1},
			&TopicCreate{Topic: topicID(2), Name: "jobs", Partitions: 1, Leader: 1,
				Overrides: []Setting{{"dead.letter.topic", "jobs.dead"}, {keyTiered, "true"}}})
		finalized := m.Clone()
		applyAll(t, finalized, &FeatureFinalize{core.LevelNewest})
		if raise(t, m); !bytes.Equal(m.AppendSnapshot(nil), finalized.AppendSnapshot(nil)) {
			t.Errorf("from level %d, the raise and finalizing give different metadata", level)
		}
	}
}

func TestALostNodeCannotBlockTheRaise(t *testing.T) {
	m := newTestMetadata(t)
	applyAll(t, m, &FeatureFinalize{core.LevelWindows},
		&NodeStart{Node: 2, DirectoryID: [16]byte{2}, Start: 1, Level: core.LevelWindows})
	raise(t, m)
}

func TestRaiseKeepsTheArchivedJobsOfLevel10(t *testing.T) {
	for level, want := range map[core.Level][]string{core.LevelOperations: {"archived"}, core.LevelRecovery: nil} {
		m, deletes := newTestMetadata(t), Setting{"retention.unfinished", "delete"}
		applyAll(t, m, &FeatureFinalize{level})
		create := func(id byte, name string, settings ...Setting) {
			applyAll(t, m, &TopicCreate{Topic: topicID(id), Name: name, Partitions: 1, Leader: 1, Overrides: settings})
		}
		create(1, "archived", deletes)
		create(2, "mirror", Setting{"mirror", "true"}, deletes)
		create(3, "rejecting", Setting{"retention.unfinished", "reject-producers"})
		create(4, "without-archive", deletes)
		for id := byte(1); id <= 3; id++ {
			create(10+id, core.ArchiveTopic(topicID(id)))
		}
		before := m.Clone()
		if got := raise(t, m).KeptArchives; !slices.Equal(got, want) {
			t.Errorf("from level %d, the raise names the topics %q, want %q", level, got, want)
		}
		for name, topic := range before.byName.all {
			setting := topic.Config.RetentionUnfinished
			if slices.Contains(want, name) {
				setting = core.UnfinishedKeep
			}
			if after, _ := m.byName.get(name); after.Config.RetentionUnfinished != setting {
				t.Errorf("from level %d, topic %s has the settings %v", level, name, after.Overrides)
			}
		}

		// A raise that was proposed twice must not undo an operator's change.
		applyAll(t, m, &TopicAlter{Topic: topicID(1), Set: []Setting{deletes}})
		if got := raise(t, m).KeptArchives; got != nil {
			t.Errorf("a repeated raise has changed the topics %q", got)
		}
	}
}

func TestRaiseOfOversizedMetadata(t *testing.T) {
	m := newOversizedCluster(t)
	if raised := raise(t, m.Clone()); raised.NoRoom {
		t.Error("the raise has left out settings that fit in a snapshot")
	}

	// One long value stands in for the settings of many topics.
	filler := strings.Repeat("x", snapshotBytesMax-len(m.AppendSnapshot(nil))-len("filler")-8)
	applyAll(t, m, &TopicAlter{Topic: topicID(1), Set: []Setting{{"filler", filler}}})
	if raised := raise(t, m); !raised.NoRoom {
		t.Error("the raise has added settings to a full snapshot")
	}
	for name, topic := range m.byName.all {
		if _, own := topic.Overrides["retention.unfinished"]; own || topic.Config.RetentionUnfinished != core.UnfinishedKeep {
			t.Fatalf("topic %s doesn't follow the default of retention.unfinished", name)
		}
	}
}
