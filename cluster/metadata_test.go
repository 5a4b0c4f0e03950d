package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var (
	testDefaults = core.TopicConfig{
		Durability: core.DurabilitySync, SegmentBytes: core.GiB, MessageBytesMax: core.MiB,
		RetentionBytes: core.SizeUnlimited,
	}
	testRules = Rules{Node: 1, PartitionsDefault: 3, ReplicasDefault: 1}
)

func newTestMetadata(t interface{ Fatal(...any) }) *Metadata {
	m := NewMetadata(Options{ClusterID: "c", Defaults: testDefaults})
	if _, err := m.Apply(&NodeRegister{Node: 1, DirectoryID: [16]byte{1}}); err != nil {
		t.Fatal(err)
	}
	return m
}

func topicID(n byte) core.TopicID { return core.TopicID{15: n} }

func create(t *testing.T, m *Metadata, name string, id core.TopicID, partitions uint32,
	settings ...proto.TopicConfig) Change {
	t.Helper()
	c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: partitions,
		Configs: settings}, id, testRules)
	if err != nil {
		t.Fatal(err)
	}
	change, err := m.Apply(c)
	if err != nil {
		t.Fatal(err)
	}
	return change
}

func TestTopicLifecycle(t *testing.T) {
	m := newTestMetadata(t)
	change := create(t, m, "orders", topicID(1), 3,
		proto.TopicConfig{Key: "durability", Value: "batch"})
	if got := change.Topic; got.Partitions[0].ID != core.PartitionIDFirst ||
		len(got.Partitions) != 3 ||
		got.Config.Durability != core.DurabilityBatch || got.Config.SegmentBytes != core.GiB {
		t.Fatalf("created %+v", got)
	}
	before := m.View()

	create(t, m, "other", topicID(2), 1)
	alter, _, err := m.PlanAlter(&proto.AlterTopicRequest{Name: "orders", Partitions: 5,
		Unset: []string{"durability"},
		Set:   []proto.TopicConfig{{Key: "retention.ms", Value: "1h"}}}, testRules)
	if err != nil {
		t.Fatal(err)
	}
	change, err = m.Apply(alter)
	if err != nil || change.PartitionsBefore != 3 || !change.Configured ||
		len(change.Topic.Partitions) != 5 {
		t.Fatalf("altered %+v, %v", change, err)
	}
	// Topic "other" took the next ID in the meantime, so the new partitions get later IDs.
	if id := change.Topic.Partitions[3].ID; id != core.PartitionIDFirst+4 {
		t.Errorf("partition 3 has id %d", id)
	}
	if change.Topic.Config.Durability != core.DurabilitySync {
		t.Errorf("durability %v after unset", change.Topic.Config.Durability)
	}
	if topic, number, state := m.Partition(core.PartitionIDFirst + 5); state != PartitionLive ||
		number != 4 || topic != change.Topic {
		t.Errorf("Partition = %v, %d, %v", topic, number, state)
	}
	// The earlier view is unchanged.
	if topic := before.TopicByName("orders"); len(topic.Partitions) != 3 || before.Topics() != 1 ||
		before.TopicByName("other") != nil {
		t.Errorf("the old view changed: %+v", topic)
	}

	remove, err := m.PlanDelete(&proto.DeleteTopicRequest{Name: "orders"})
	if err != nil {
		t.Fatal(err)
	}
	if change, err = m.Apply(remove); err != nil || !change.Deleted ||
		change.Topic.Name != "orders" {
		t.Fatalf("deleted %+v, %v", change, err)
	}
	for id, want := range map[core.PartitionID]PartitionState{
		core.MetadataPartition:    PartitionLive,
		core.PartitionIDFirst - 1: PartitionUnknown,
		core.PartitionIDFirst:     PartitionDeleted,
		core.PartitionIDFirst + 3: PartitionLive, // other
		core.PartitionIDFirst + 5: PartitionDeleted,
		core.PartitionIDFirst + 6: PartitionUnknown,
	} {
		if _, _, state := m.Partition(id); state != want {
			t.Errorf("partition %d: state %d, want %d", id, state, want)
		}
	}
	// A topic recreated under the same name gets new partition IDs.
	if change = create(t, m, "orders", topicID(3),
		1); change.Topic.Partitions[0].ID != core.PartitionIDFirst+6 {
		t.Errorf("a partition id was used again: %d", change.Topic.Partitions[0].ID)
	}
}

// Two conflicting commands are planned from the same state. Apply rejects the second.
func TestApplyRejectsAConflictingCommand(t *testing.T) {
	m := newTestMetadata(t)
	first, _ := m.PlanCreate(&proto.CreateTopicRequest{Name: "t"}, topicID(1), testRules)
	second, _ := m.PlanCreate(&proto.CreateTopicRequest{Name: "t"}, topicID(2), testRules)
	if _, err := m.Apply(first); err != nil {
		t.Fatal(err)
	}
	snapshot := m.AppendSnapshot(nil)
	if _, err := m.Apply(second); !errors.Is(err, proto.ErrTopicExists) {
		t.Fatalf("err %v", err)
	}
	if epoch := m.epoch; epoch != 3 {
		t.Errorf("epoch %d", epoch)
	}
	m.epoch--
	if !bytes.Equal(snapshot, m.AppendSnapshot(nil)) {
		t.Error("a refused command changed the state")
	}
	for _, c := range []Command{&TopicDelete{topicID(9)}, &TopicAlter{Topic: topicID(9)}} {
		if _, err := m.Apply(c); !errors.Is(err, proto.ErrUnknownTopic) {
			t.Errorf("%T: %v", c, err)
		}
	}
}

// The default replication factor may exceed the node count, since the cluster may still grow. An
// explicitly requested factor may not.
func TestDefaultReplicationFactorIsBestEffort(t *testing.T) {
	m := newTestMetadata(t)
	rules := testRules
	rules.ReplicasDefault = 3
	c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "t"}, topicID(1), rules)
	if err != nil {
		t.Fatal(err)
	}
	if c.Replicas != 3 {
		t.Fatalf("the topic keeps %d replicas, wished are 3", c.Replicas)
	}
	if _, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Replicas: 3}, topicID(1),
		rules); err == nil || err.Code != proto.CodeInvalidReplicationFactor {
		t.Fatalf("3 replicas on one broker: %v", err)
	}
}

func TestPlanRejectsInvalidChanges(t *testing.T) {
	m := newTestMetadata(t)
	create(t, m, "taken", topicID(1), 3)
	settings := func(pairs ...string) (s []proto.TopicConfig) {
		for i := 0; i < len(pairs); i += 2 {
			s = append(s, proto.TopicConfig{Key: pairs[i], Value: pairs[i+1]})
		}
		return s
	}
	for _, c := range []struct {
		name string
		r    proto.CreateTopicRequest
		code proto.Code
		says []string
	}{
		{"slash", proto.CreateTopicRequest{Name: "a/b"}, proto.CodeInvalidName,
			[]string{`"a/b"`, "use 1 to 249 characters"}},
		{"empty", proto.CreateTopicRequest{}, proto.CodeInvalidName, []string{"empty"}},
		{"reserved", proto.CreateTopicRequest{Name: "__pulsemq_x"}, proto.CodeInvalidName,
			[]string{"reserved"}},
		{"taken", proto.CreateTopicRequest{Name: "taken"}, proto.CodeTopicExists,
			[]string{`"taken"`, "3 partitions"}},
		{"many partitions", proto.CreateTopicRequest{Name: "t", Partitions: 10_001},
			proto.CodeInvalidPartitionCount, []string{"10001", "10000"}},
		{"replicas", proto.CreateTopicRequest{Name: "t", Replicas: 2},
			proto.CodeInvalidReplicationFactor, []string{"2 replicas", "1 to 1"}},
		{"settings", proto.CreateTopicRequest{Name: "t",
			Configs: settings("durabilty", "sync", "flush.ms", "soon", "durability", "always")},
			proto.CodeInvalidConfig, []string{`did you mean "durability"`, `"soon"`, `"always"`}},
		{"twice", proto.CreateTopicRequest{Name: "t",
			Configs: settings("flush.ms", "5ms", "flush.ms",
				"6ms")}, proto.CodeInvalidConfig, []string{"twice"}},
	} {
		_, err := m.PlanCreate(&c.r, topicID(2), testRules)
		if err == nil || err.Code != c.code {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		for _, word := range c.says {
			if !strings.Contains(err.Text, word) {
				t.Errorf("%s: %q does not say %q", c.name, err.Text, word)
			}
		}
	}
	for _, c := range []struct {
		name string
		r    proto.AlterTopicRequest
		code proto.Code
	}{
		{"unknown", proto.AlterTopicRequest{Name: "no"}, proto.CodeUnknownTopic},
		{"neither", proto.AlterTopicRequest{}, proto.CodeInvalidRequest},
		{"both", proto.AlterTopicRequest{Name: "taken", TopicID: topicID(1)},
			proto.CodeInvalidRequest},
		{"fewer", proto.AlterTopicRequest{Name: "taken", Partitions: 2},
			proto.CodeInvalidPartitionCount},
		{"more than allowed", proto.AlterTopicRequest{Name: "taken", Partitions: 10_001},
			proto.CodeInvalidPartitionCount},
		{"set and unset", proto.AlterTopicRequest{Name: "taken", Set: settings("flush.ms", "5ms"),
			Unset: []string{"flush.ms"}}, proto.CodeInvalidConfig},
		{"unset unknown", proto.AlterTopicRequest{Name: "taken", Unset: []string{"flush.mss"}},
			proto.CodeInvalidConfig},
	} {
		if _, _, err := m.PlanAlter(&c.r, testRules); err == nil || err.Code != c.code {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if _, err := m.PlanDelete(&proto.DeleteTopicRequest{TopicID: topicID(7)}); err == nil ||
		err.Code != proto.CodeUnknownTopic {
		t.Errorf("delete: %v", err)
	}
}

func TestPartitionsPerNodeAreBounded(t *testing.T) {
	m := newTestMetadata(t)
	for i := range core.PartitionsPerNodeMax / core.PartitionsPerTopicMax {
		create(t, m, fmt.Sprint("t", i), topicID(byte(i+1)), core.PartitionsPerTopicMax)
	}
	_, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "more", Partitions: 1}, topicID(200),
		testRules)
	if err == nil || err.Code != proto.CodeInvalidPartitionCount ||
		!strings.Contains(err.Text, "only 0 more fit") {
		t.Fatalf("err %v", err)
	}
	// Two topics are planned while there is room for only one of them.
	m = newTestMetadata(t)
	for i := range core.PartitionsPerNodeMax/core.PartitionsPerTopicMax - 1 {
		create(t, m, fmt.Sprint("t", i), topicID(byte(i+1)), core.PartitionsPerTopicMax)
	}
	var planned []Command
	for i := range 2 {
		c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: fmt.Sprint("late", i),
			Partitions: core.PartitionsPerTopicMax}, topicID(byte(100+i)), testRules)
		if err != nil {
			t.Fatal(err)
		}
		planned = append(planned, c)
	}
	alter, _, err := m.PlanAlter(&proto.AlterTopicRequest{Name: "t0",
		Partitions: core.PartitionsPerTopicMax}, testRules)
	if _, err := m.Apply(planned[0]); err != nil {
		t.Fatal(err)
	}
	if _, late := m.Apply(planned[1]); late == nil ||
		late.Code != proto.CodeInvalidPartitionCount || m.partitions != core.PartitionsPerNodeMax {
		t.Fatalf("one topic too many: %v, %d partitions", late, m.partitions)
	}
	if err == nil && alter != nil {
		if _, late := m.Apply(alter); late != nil {
			t.Fatalf("a change that adds nothing: %v", late)
		}
	}
	if m.ranges.size != core.PartitionsPerNodeMax/core.PartitionsPerTopicMax {
		t.Errorf("%d ranges", m.ranges.size)
	}
}

func TestNodeRegistration(t *testing.T) {
	m := newTestMetadata(t)
	if c, err := m.PlanRegister(1, [16]byte{1}); c != nil || err != nil {
		t.Errorf("again: %v, %v", c, err)
	}
	if _, err := m.PlanRegister(1, [16]byte{2}); err == nil {
		t.Error("a wiped disk under an old id was accepted")
	}
	if _, err := m.PlanRegister(2, [16]byte{1}); err == nil ||
		!strings.Contains(err.Error(), "set broker.node-id back to 1") {
		t.Errorf("another id for the folder: %v", err)
	}
	c, err := m.PlanRegister(2, [16]byte{2})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(c); err != nil || len(m.Nodes()) != 2 || len(m.View().Brokers()) != 2 {
		t.Errorf("registered %v, %v", m.Nodes(), err)
	}
}

func TestProducerBlocksNeverOverlap(t *testing.T) {
	m := newTestMetadata(t)
	a, _ := m.Apply(&ProducerReserve{Node: 1, Count: 1000})
	b, _ := m.Apply(&ProducerReserve{Node: 1, Count: 10})
	if a.ProducerFirst != 0 || b.ProducerFirst != 1000 || m.producerNext != 1010 {
		t.Errorf("blocks %+v and %+v", a, b)
	}
}

// A stored setting that new broker defaults make invalid must not discard the other settings.
func TestStoredSettingsSurviveChangedDefaults(t *testing.T) {
	m := newTestMetadata(t)
	if _, err := m.Apply(&TopicCreate{Topic: topicID(1), Name: "t", Partitions: 1, Replicas: 1,
		Overrides: []Setting{
			{"durability", "batch"}, {"gone.key", "1"}}}); err != nil {
		t.Fatal(err)
	}
	if got := m.View().TopicByName("t").Config.Durability; got != core.DurabilityBatch {
		t.Errorf("durability %v", got)
	}
	if errs := m.ConfigErrors(); len(errs) != 1 || errs[0].Key != "gone.key" ||
		errs[0].Source != "topic t" {
		t.Errorf("faults %v", errs)
	}
}

func TestViewPages(t *testing.T) {
	m := newTestMetadata(t)
	for i, name := range []string{"b", "a", "d", "c"} {
		create(t, m, name, topicID(byte(i+1)), 1)
	}
	var names []string
	m.View().TopicsAfter("a", func(topic *core.Topic) bool {
		names = append(names, topic.Name)
		return len(names) < 2
	})
	if !slices.Equal(names, []string{"b", "c"}) {
		t.Errorf("after a: %v", names)
	}
	names = nil
	m.View().TopicsAfter("", func(topic *core.Topic) bool {
		names = append(names, topic.Name)
		return true
	})
	if !slices.Equal(names, []string{"a", "b", "c", "d"}) {
		t.Errorf("all: %v", names)
	}
}

// A change must copy only a small part of the metadata, however many topics there are.
func TestChangeCopiesLittleMetadata(t *testing.T) {
	m := newTestMetadata(t)
	for i := range 5_000 {
		if _, err := m.Apply(&TopicCreate{Topic: core.TopicID{0: byte(i), 1: byte(i >> 8)},
			Name: fmt.Sprint("topic-", i), Partitions: 1, Replicas: 1}); err != nil {
			t.Fatal(err)
		}
	}
	big := create(t, m, "big", topicID(255), core.PartitionsPerTopicMax).Topic
	i := 0
	allocations := testing.AllocsPerRun(100, func() {
		i++
		m.Apply(&TopicAlter{Topic: big.ID, Set: []Setting{{"flush.ms", fmt.Sprint(i, "ms")}}})
		m.View()
	})
	if allocations > 100 { // two paths of about 13 branches, a topic, a map, a view
		t.Errorf("%v allocations per change", allocations)
	}
	if now := m.View().TopicByName("big"); &now.Partitions[0] != &big.Partitions[0] {
		t.Error("a change of settings copied 10,000 partitions")
	}
}

// drawCommand generates a random command, which may or may not be valid for the current state.
func drawCommand(t *rapid.T) Command {
	id := rapid.Custom(func(t *rapid.T) core.TopicID {
		return topicID(rapid.ByteRange(1, 6).Draw(t, "id"))
	})
	name := rapid.SampledFrom([]string{"a", "b", "c", "d"})
	setting := rapid.Custom(func(t *rapid.T) Setting {
		return Setting{rapid.SampledFrom([]string{"durability", "gone.key", "flush.ms",
			"dead.letter.topic", "cleanup.policy"}).Draw(t, "key"), rapid.SampledFrom([]string{"sync",
			"none", "7ms", "a", "b", "c", "compact"}).Draw(t, "value")}
	})
	settings := rapid.SliceOfNDistinct(setting, 0, 3, func(s Setting) string { return s.Key })
	leader := core.NodeID(rapid.Uint32Range(1, 2).Draw(t, "leader"))
	node := core.NodeID(rapid.Uint32Range(1, 4).Draw(t, "node"))
	nodes := rapid.Custom(func(t *rapid.T) (list []core.NodeID) {
		for id := core.NodeID(1); id <= 4; id++ {
			if rapid.Bool().Draw(t, "has") {
				list = append(list, id)
			}
		}
		return list
	})
	placement := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Replicas {
		return Replicas{core.NodeID(rapid.Uint32Range(1, 4).Draw(t, "leads")), nodes.Draw(t, "on"), nil}
	}), 1, 3)
	partition := core.PartitionIDFirst + core.PartitionID(rapid.IntRange(0, 9).Draw(t, "partition"))
	epoch := core.LeaderEpoch(rapid.Int32Range(1, 4).Draw(t, "epoch"))
	directoryID := [16]byte{rapid.ByteRange(1, 6).Draw(t, "folder")}
	switch rapid.IntRange(1, kindBalanceSet).Draw(t, "kind") {
	case kindNodeDecommission:
		return &NodeDecommission{node}
	case kindFactorSet:
		return &FactorSet{id.Draw(t, "topic"), rapid.Uint16Range(1, 3).Draw(t, "factor")}
	case kindBalanceSet:
		return &BalanceSet{rapid.Bool().Draw(t, "on")}
	case kindNodeStart:
		return &NodeStart{node, directoryID, rapid.Uint64Range(1, 5).Draw(t, "start"),
			core.Level(rapid.Uint16Range(1, 5).Draw(t, "reads")),
			rapid.Uint32Range(0, 9).Draw(t, "most"), "r",
			[]core.Listener{{Name: "a", Address: "b"}}, rapid.Uint16Range(0, 9).Draw(t, "shards"),
			nil}
	case kindNodeDrain:
		return &NodeDrain{node, rapid.Bool().Draw(t, "drain")}
	case kindNodeRemove:
		return &NodeRemove{node}
	case kindNodeReplace:
		return &NodeReplace{node, directoryID, rapid.Bool().Draw(t, "bind")}
	case kindDefaultsSet:
		return &DefaultsSet{settings.Draw(t, "defaults")}
	case kindTopicCreatePlaced:
		p := placement.Draw(t, "placement")
		return &TopicCreate{id.Draw(t, "topic"), name.Draw(t, "name"), uint32(len(p)), 1, leader,
			settings.Draw(t, "settings"), p}
	case kindTopicAlterPlaced:
		return &TopicAlter{id.Draw(t, "topic"), nil, nil,
			rapid.Uint32Range(0, 9).Draw(t, "partitions"), leader, placement.Draw(t, "placement")}
	case kindPartitionsAssignLeaders:
		return &PartitionsAssignLeaders{[]LeaderChange{{partition, epoch, leader, nodes.Draw(t, "voters")},
			{partition + 1, epoch, node, nil}}}
	case kindPartitionsActive:
		return &PartitionsActive{[]Active{{partition, epoch}, {partition + 1, epoch}}}
	case kindPartitionsPlan:
		return &PartitionsPlan{[]Plan{{partition, nodes.Draw(t, "target")}}}
	case kindTopicCreate:
		return &TopicCreate{id.Draw(t, "topic"), name.Draw(t, "name"),
			rapid.Uint32Range(1, 5).Draw(t, "partitions"), 1, leader, settings.Draw(t, "settings"),
			nil}
	case kindTopicDelete:
		return &TopicDelete{id.Draw(t, "topic")}
	case kindTopicAlter:
		return &TopicAlter{id.Draw(t, "topic"), settings.Draw(t, "set"),
			rapid.SliceOfN(rapid.SampledFrom([]string{"durability", "flush.ms",
				"dead.letter.topic"}), 0, 2).Draw(t, "unset"),
			rapid.Uint32Range(0, 9).Draw(t, "partitions"), leader, nil}
	case kindProducerReserve:
		return &ProducerReserve{1, rapid.Uint32Range(1, 1000).Draw(t, "count")}
	case kindNodeRegister:
		return &NodeRegister{core.NodeID(rapid.Uint32Range(1, 4).Draw(t, "node")),
			[16]byte{rapid.ByteRange(1, 4).Draw(t, "incarnation")}}
	}
	return &FeatureFinalize{core.Level(rapid.Uint16Range(0, 5).Draw(t, "level"))}
}

// Restoring a snapshot and replaying the later commands gives the same state as replaying all
// commands. The commands are encoded and decoded along the way.
func TestSnapshotAndReplayEqualReplay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		straight, restored := newTestMetadata(t), newTestMetadata(t)
		for range rapid.IntRange(1, 40).Draw(t, "commands") {
			c, err := ParseCommand(AppendCommand(nil, drawCommand(t)))
			if err != nil {
				t.Fatal(err)
			}
			_, rejectedStraight := straight.Apply(c)
			_, rejectedRestored := restored.Apply(c)
			if (rejectedStraight == nil) != (rejectedRestored == nil) {
				t.Fatalf("%T refused: %v and %v", c, rejectedStraight, rejectedRestored)
			}
			if rapid.IntRange(0, 4).Draw(t, "snapshot") == 0 {
				fresh := NewMetadata(restored.options)
				if err := fresh.Restore(restored.AppendSnapshot(nil)); err != nil {
					t.Fatal(err)
				}
				restored = fresh
			}
			if !bytes.Equal(straight.AppendSnapshot(nil), restored.AppendSnapshot(nil)) {
				t.Fatalf("states differ after %T", c)
			}
			counted := slices.Clone(straight.nodes)
			straight.recount()
			if len(counted) > 0 && (!reflect.DeepEqual(counted, straight.nodes) ||
				!reflect.DeepEqual(counted, restored.nodes)) {
				t.Fatalf("after %T the nodes are %+v, counted anew %+v, restored %+v", c, counted,
					straight.nodes, restored.nodes)
			}
			for id := core.PartitionIDFirst - 1; id <= straight.ids.next; id++ {
				if id == straight.ids.hashedEnd+1 && straight.ids.striped() {
					id += core.PartitionIDStriped - 2 // to the last of the skipped IDs
				}
				topic, number, state := straight.Partition(id)
				other, otherNumber, otherState := restored.Partition(id)
				if number != otherNumber || state != otherState ||
					(topic == nil) != (other == nil) {
					t.Fatalf("partition %d: %d %d and %d %d", id, number, state, otherNumber,
						otherState)
				}
				if topic != nil && (topic.Partitions[number].ID != id ||
					topic.Config != other.Config || topic.Name != other.Name) {
					t.Fatalf("partition %d belongs to %+v and %+v", id, topic, other)
				}
			}
		}
	})
}

func TestCommandFromANewerBuildStopsReplay(t *testing.T) {
	good := AppendCommand(nil, &TopicDelete{topicID(1)})
	newer, kind := slices.Clone(good), slices.Clone(good)
	newer[0], kind[1] = commandVersion+1, 99
	for _, b := range [][]byte{newer, kind} {
		if _, err := ParseCommand(b); !errors.Is(err, ErrCommandUnknown) {
			t.Errorf("%v: %v", b[:2], err)
		}
	}
	for n := range len(good) {
		if _, err := ParseCommand(good[:n]); !errors.Is(err, ErrCommandMalformed) {
			t.Errorf("cut at %d: %v", n, err)
		}
	}
	if _, err := ParseCommand(append(good, 0)); !errors.Is(err, ErrCommandMalformed) {
		t.Errorf("longer: %v", err)
	}
}

func FuzzParseCommand(f *testing.F) {
	f.Add(AppendCommand(nil, &TopicCreate{topicID(1), "name", 3, 1, 1, []Setting{{"k", "v"}}, nil}))
	f.Add(AppendCommand(nil, &TopicAlter{topicID(1), []Setting{{"k", "v"}}, []string{"u"}, 4, 1,
		nil}))
	f.Add(AppendCommand(nil, &NodeRegister{1, [16]byte{1}}))
	f.Add(AppendCommand(nil, &NodeStart{Node: 1, Rack: "r",
		Listeners: []core.Listener{{Name: "a", Address: "b"}}}))
	f.Add(AppendCommand(nil, &NodeDrain{1, true}))
	f.Add(AppendCommand(nil, &RemoteSet{Action: RemoteClaim, Token: 7}))
	f.Add(AppendCommand(nil, &TopicCreate{Placement: Placement{{1, []core.NodeID{1, 2}, nil}}}))
	f.Add(AppendCommand(nil, &PartitionsAssignLeaders{[]LeaderChange{{16, 2, 1, []core.NodeID{1}}}}))
	f.Add(AppendCommand(nil, &PartitionsPlan{[]Plan{{16, []core.NodeID{1}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := ParseCommand(b)
		if err == nil && !bytes.Equal(AppendCommand(nil, c), b) {
			t.Fatalf("%T encodes differently", c)
		}
	})
}

func FuzzRestore(f *testing.F) {
	m := newTestMetadata(f)
	m.Apply(&TopicCreate{topicID(1), "name", 3, 1, 1, []Setting{{"flush.ms", "5ms"}}, nil})
	f.Add(m.AppendSnapshot(nil))
	m = newTestCluster(f, 3)
	createPlaced(f, m, "t", 1, 2, 3)
	m.Apply(PlanDefaults(testDefaults))
	f.Add(m.AppendSnapshot(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		m := newTestMetadata(t)
		before := m.AppendSnapshot(nil)
		if err := m.Restore(b); err != nil && !bytes.Equal(before, m.AppendSnapshot(nil)) {
			t.Fatal("a refused snapshot changed the state")
		}
	})
}
