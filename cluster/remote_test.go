package cluster

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var tiered = proto.TopicConfig{Key: keyTiered, Value: "true"}

// newTieringMetadata returns a standalone broker's state at core.LevelTiering, after the commands.
func newTieringMetadata(t testing.TB, o Options, commands ...Command) *Metadata {
	m := NewMetadata(o)
	for _, c := range append([]Command{&FeatureFinalize{core.LevelTiering}}, commands...) {
		if _, err := m.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// activeMetadata has a tiered topic, and has uploaded a snapshot under the token 7.
func activeMetadata(t testing.TB) *Metadata {
	return newTieringMetadata(t, Options{ClusterID: "c"},
		&DefaultsSet{[]Setting{{"durability", "batch"}}},
		&TopicCreate{topicID(1), "t", 1, 1, 1, []Setting{{keyTiered, "true"}}, nil},
		&RemoteSet{Action: RemoteClaim, Token: 7},
		&RemoteSet{Action: RemoteRecord, After: 7, Uploaded: 4, UploadedAt: 1000})
}

func TestNothingIsTieredBelowItsLevel(t *testing.T) {
	defaults := builtInDefaults()
	defaults.Remote.Enabled = true
	m := NewMetadata(Options{Defaults: defaults})
	applyAll(t, m, &FeatureFinalize{core.LevelTiering - 1})
	create(t, m, "by-default", topicID(1), 1)
	if _, err := m.Apply(&RemoteSet{Action: RemoteClaim, Token: 7}); err == nil || m.Tiering() {
		t.Errorf("the command returned %v, and Tiering is %v", err, m.Tiering())
	}
	if got, want := m.PlanMissingDefaults(defaults), PlanDefaults(defaults); !reflect.DeepEqual(got, want) {
		t.Errorf("the defaults are %v, want only those that older nodes know", got)
	}
	_, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Configs: []proto.TopicConfig{tiered}},
		topicID(2), testRules)
	if err == nil || !strings.Contains(err.Text, "upgrade finalize") {
		t.Errorf("creating a tiered topic returned %v", err)
	}
	applyAll(t, m, &FeatureFinalize{core.LevelTiering})
	if version := binary.BigEndian.Uint16(m.AppendSnapshot(nil)); !m.Tiering() || version != snapshotVersionSafeguards {
		t.Errorf("after finalizing, Tiering is %v and the snapshot has version %d", m.Tiering(), version)
	}
	if applyAll(t, m, &TopicDelete{topicID(1)}); m.Tiering() || m.PartitionsDeleted() != 1 {
		t.Errorf("after the deletion, Tiering is %v with %d deleted partitions", m.Tiering(), m.PartitionsDeleted())
	}
}

func TestAForcedControllerDoesNotOwnTheSnapshotsThatItMissed(t *testing.T) {
	m := activeMetadata(t)
	known := m.Epoch()
	if m.SkipAhead(time.Time{}); !m.OwnsSnapshot(known, 7) || m.OwnsSnapshot(known+1, 7) {
		t.Errorf("want only the snapshots up to epoch %d to be its own, with the tokens %v", known, m.Remote().Tokens)
	}
}

// A restore would otherwise put the records of the other cluster's topic into the new one.
func TestAFencedClusterSkipsThePartitionIDsOfItsClone(t *testing.T) {
	clone, m := activeMetadata(t), activeMetadata(t)
	applyAll(t, m, &RemoteSet{Action: RemoteFence, After: 7, Token: 8})
	create(t, clone, "theirs", topicID(2), 1)
	create(t, m, "ours", topicID(3), 1)
	if id := m.View().TopicByName("ours").Partitions[0].ID; id == clone.View().TopicByName("theirs").Partitions[0].ID {
		t.Errorf("both topics have the partition ID %d", id)
	}
}

func TestOnlyTheNewestTokenChangesTheMode(t *testing.T) {
	m := newTieringMetadata(t, Options{})
	for i, step := range []struct {
		command  RemoteSet
		rejected bool
		want     RemoteMode
	}{
		{RemoteSet{Action: RemoteClaim, Token: 1}, false, RemoteUnused},
		{RemoteSet{Action: RemoteClaim, Token: 9}, true, RemoteUnused},
		{RemoteSet{Action: RemoteRecord, After: 1, Uploaded: 2}, false, RemoteActive},
		{RemoteSet{Action: RemoteClaim, After: 1, Token: 2}, false, RemoteActive},
		{RemoteSet{Action: RemoteFence, After: 1, Token: 9}, true, RemoteActive}, // a deposed controller
		{RemoteSet{Action: RemoteFence, After: 2, Token: 3}, false, RemoteFenced},
		{RemoteSet{Action: RemoteRecord, After: 3, Uploaded: 7}, false, RemoteFenced},
		{RemoteSet{Action: RemoteResume, After: 2, Uploaded: 8}, true, RemoteFenced},
		{RemoteSet{Action: RemoteResume, After: 3, Uploaded: 9}, false, RemoteActive},
		{RemoteSet{Action: RemoteRecord, After: 3, Uploaded: 7}, false, RemoteActive}, // delayed
	} {
		if _, err := m.Apply(&step.command); (err != nil) != step.rejected || m.Remote().Mode != step.want {
			t.Fatalf("step %d: error %v and mode %v, want %v", i, err, m.Remote().Mode, step.want)
		}
	}
	want := Remote{Mode: RemoteActive, Tokens: []RemoteToken{{1, 2}, {2, 5}, {3, 7}}, Uploaded: 9, Resumed: 10}
	if !reflect.DeepEqual(m.Remote(), want) {
		t.Errorf("the state is %+v, want %+v", m.Remote(), want)
	}
}

func TestSnapshotsOfAnotherClusterAreForeign(t *testing.T) {
	m := activeMetadata(t) // the token 7 was committed at epoch 4
	applyAll(t, m, &RemoteSet{Action: RemoteClaim, After: 7, Token: 8}, &ProducerReserve{1, 1})
	for _, key := range []struct {
		epoch, token uint64
		own          bool
	}{
		{3, 7, false}, {4, 7, true}, {5, 7, true}, {6, 7, false},
		{6, 8, true}, {7, 8, true}, {8, 8, false}, {1, 9, false}, {7, 9, false},
	} {
		if m.OwnsSnapshot(key.epoch, key.token) != key.own {
			t.Errorf("wrong owner for %+v", key)
		}
	}
	earlier := m.Clone()
	for token := uint64(9); token < 100; token++ {
		applyAll(t, m, &RemoteSet{Action: RemoteClaim, After: token - 1, Token: token})
	}
	if len(m.Remote().Tokens) != remoteTokensMax || !m.OwnsSnapshot(4, 7) || m.OwnsSnapshot(m.Epoch(), 7) ||
		len(earlier.Remote().Tokens) != 2 {
		t.Errorf("after many controllers, the tokens are %v", m.Remote().Tokens)
	}
}

func TestTieredTopicSettings(t *testing.T) {
	m := newTieringMetadata(t, Options{Defaults: builtInDefaults()})
	create(t, m, "t", topicID(1), 1)
	compact := proto.TopicConfig{Key: "cleanup.policy", Value: "compact"}
	plan := func(want string, set ...proto.TopicConfig) Command {
		t.Helper()
		c, _, err := m.PlanAlter(&proto.AlterTopicRequest{Name: "t", Set: set}, testRules)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Text, want) {
			t.Fatalf("setting %v returned %v, want %q", set, err, want)
		}
		return c
	}
	m.options.NoBucket = true
	plan("set remote.url", tiered)
	m.options.NoBucket = false

	concurrent := plan("", compact)
	applyAll(t, m, plan("", tiered))
	if _, err := m.Apply(concurrent); err == nil {
		t.Error("a change that was planned earlier has changed a tiered topic's cleanup policy")
	}
	plan("cannot be changed from delete", compact)

	m.options.NoBucket = true // tiering can still be turned off
	applyAll(t, m, plan("", proto.TopicConfig{Key: "retention.ms", Value: "1h"}),
		plan("", proto.TopicConfig{Key: keyTiered, Value: "false"}))
	applyAll(t, m, plan("", compact))
}

func TestClusterGetsEachTieringDefaultOnce(t *testing.T) {
	own := builtInDefaults()
	m := newTieringMetadata(t, Options{}, PlanDefaults(own))
	if c := m.PlanMissingDefaults(own); c != nil {
		t.Fatalf("the built-in defaults need the command %v", c)
	}
	own.Durability, own.Remote.LocalRetentionTime = core.DurabilityNone, core.Day
	applyAll(t, m, m.PlanMissingDefaults(own))
	own.Remote.LocalRetentionTime = 2 * core.Day
	if got := m.Defaults(); got.Durability != core.DurabilitySync || got.Remote.LocalRetentionTime != core.Day ||
		m.PlanMissingDefaults(own) != nil {
		t.Errorf("the defaults are %+v, want only the first local retention added", got)
	}
}

const (
	remoteSetVector = "0140" + "02" + "0000000000000001" + "0000000000000002" + "0000000000000003" +
		"0000000000000004"
	remoteSnapshotVector = "504d514d4554414400010000000163000000000000000700050000000000000005000000010000001100" +
		"000000000000100000000000000000000700000000000000010000000000000000000000000000000100" +
		"0000017400010000000100000001000000100000000100000001000000010000001572656d6f74652e73" +
		"746f726167652e656e61626c650000000474727565000000000001000000010000000a6475726162696c" +
		"6974790000000562617463680000000000000000000000000001000000000000000400000000000003e8" +
		"0000000000000000000000000000000100000000000000070000000000000004ecf2c175"
)

func TestRemoteFormatsNeverChange(t *testing.T) {
	command := &RemoteSet{RemoteFence, 1, 2, 3, 4}
	b := AppendCommand(nil, command)
	if parsed, err := ParseCommand(b); hex.EncodeToString(b) != remoteSetVector || !reflect.DeepEqual(parsed, command) {
		t.Errorf("the command is %x, and is read as %v, %v", b, parsed, err)
	}
	m := activeMetadata(t)
	object := m.AppendRemoteSnapshot(nil)
	if got := hex.EncodeToString(object); got != remoteSnapshotVector {
		t.Errorf("the snapshot is %s, was %s", got, remoteSnapshotVector)
	}
	s, err := ParseRemoteSnapshot(object, Options{ClusterID: "new"})
	if err != nil || s.ClusterID != "c" || s.Token != 7 || !reflect.DeepEqual(s.State.Remote(), m.Remote()) ||
		!bytes.Equal(s.State.AppendSnapshot(nil), m.AppendSnapshot(nil)) || s.State.tieredTopics != 1 {
		t.Fatalf("the snapshot is read as %+v, %v", s, err)
	}
	for i := range object {
		corrupt := slices.Clone(object)
		corrupt[i] ^= 1
		for _, b := range [][]byte{corrupt, object[:i]} {
			if _, err := ParseRemoteSnapshot(b, Options{}); err == nil {
				t.Fatalf("a snapshot that is corrupt or cut at byte %d was accepted", i)
			}
		}
	}
}

func FuzzParseRemoteSnapshot(f *testing.F) {
	object := activeMetadata(f).AppendRemoteSnapshot(nil)
	f.Add(object[:len(object)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.BigEndian.AppendUint32(slices.Clip(b), proto.CRC(b))
		if s, err := ParseRemoteSnapshot(b, Options{}); err == nil {
			s.State.View()
			s.State.OwnsSnapshot(s.State.Epoch(), s.Token)
			_ = s.State.Remote().Mode.String()
		}
	})
}

func TestDeadLetterTopicsAreTieredWithTheirSources(t *testing.T) {
	m := newTieringMetadata(t, Options{Defaults: builtInDefaults()})
	for i, name := range []string{"old", "old.dead", "old.dead.dead", "new", "new.dead", "other", "other.dead"} {
		create(t, m, name, topicID(byte(i+1)), 1)
	}
	set := func(name string, settings ...proto.TopicConfig) {
		t.Helper()
		if err := alter(m, name, nil, settings...); err != nil {
			t.Fatal(err)
		}
	}
	want := func(name string, enabled bool) {
		t.Helper()
		if got := m.View().TopicByName(name).Config.Remote.Enabled; got != enabled {
			t.Errorf("topic %s is tiered: %t, want %t", name, got, enabled)
		}
	}
	set("old.dead", deadLetter("old.dead.dead"))
	set("old", tiered, deadLetter("old.dead"))
	want("old.dead", false) // earlier releases apply the same commands
	applyAll(t, m, &FeatureFinalize{core.LevelJobs})
	want("old.dead", true)
	want("old.dead.dead", true)

	set("new", deadLetter("new.dead"))
	want("new.dead", false)
	set("new", tiered)
	want("new.dead", true)

	set("other.dead", proto.TopicConfig{Key: keyTiered, Value: "false"})
	set("other", tiered, deadLetter("other.dead"))
	want("other.dead", false)
}

func TestAnUploadEndsTheTimeAfterSkippingAhead(t *testing.T) {
	m := activeMetadata(t)
	if m.SkippedSinceUpload() {
		t.Error("the metadata has not skipped ahead yet")
	}
	if m.SkipAhead(time.Time{}); !m.SkippedSinceUpload() {
		t.Error("the metadata has skipped ahead, and nothing was uploaded since")
	}
	applyAll(t, m, &RemoteSet{Action: RemoteRecord, After: m.Remote().Newest().Token, Uploaded: m.Epoch()})
	if m.SkippedSinceUpload() {
		t.Error("an upload has followed")
	}
}
