package mirror

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// advance commits as a consumer that assigns its own partitions does. Some Kafka clients always send the leader epoch 0.
func (s *fixture) advance(group, topic string, offset int64) {
	s.t.Helper()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 0}}}}
	response, err := request.RequestWith(s.ctx, s.kafkaClient(kgo.MaxVersions(kversion.V3_9_0())))
	must(s.t, err)
	must(s.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

func (s *fixture) wantOffsets(group string, want map[string]int64) {
	s.t.Helper()
	for topic, offset := range want {
		if got, _ := s.committed(group, topic); got != offset {
			s.t.Errorf("group %s is at offset %d in topic %s, want %d", group, got, topic, offset)
		}
	}
}

func TestAPromotionFollowsAGroupThatStartedOverUnlessItHasAdvancedHere(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	groups := []string{"restarted", "moved", "uncommitted"}
	for _, topic := range []string{"busy", "quiet"} {
		source.create(topic, 1)
		source.produce(topic, 0, "a", "b", "c", "d")
		for _, group := range groups {
			source.commit(group, topic, 3)
		}
	}
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	destination.advance("moved", "busy", 4)
	for _, group := range groups {
		must(t, source.admin.DeleteGroup(source.ctx, group))
		source.commit(group, "busy", 1)
	}
	must(t, source.admin.DeleteGroupOffsets(source.ctx, "uncommitted", "busy"))

	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	destination.wantOffsets("restarted", map[string]int64{"busy": 1, "quiet": -1})
	destination.wantOffsets("uncommitted", map[string]int64{"busy": -1, "quiet": -1})
	destination.wantOffsets("moved", map[string]int64{"busy": 4, "quiet": 3})
}

// The old site's own offset equals the new site's, so only the hold shows that it has become a copy.
func TestAGroupThatStartsOverAfterASwitchIsFollowedByTheOldSite(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.produce("t", 0, "a", "b", "c")
	home.advance("g", "t", 3)
	m := runMirror(home, away, Options{})
	m.awaitCheckpoint()
	m.stop()
	home.switchTo(away)
	back := runMirror(away, home, Options{})
	back.awaitCheckpoint()
	must(t, away.admin.DeleteGroup(away.ctx, "g"))
	back.awaitCheckpoint()
	away.advance("g", "t", 1)
	back.awaitCheckpoint()
	home.wantOffsets("g", map[string]int64{"t": 1})
}

func TestAGroupOfTheOtherKindIsKeptAndReportedIfItHasItsOwnOffsets(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b")
	source.commit("g", "t", 1)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	destination.advance("g", "t", 2)
	must(t, source.admin.DeleteGroup(source.ctx, "g"))
	m.awaitCheckpoint() // one that lists the old group and reads the new one's offset would see a reset
	_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: "t", Group: "g", KeepTopic: true})
	must(t, err)
	destination.awaitSetting("t", keyProblem, "a consumer group at the other")
	m.stop()

	o := promptly(nil)
	o.Wait = 0
	if _, err := newMirror(source, destination, Options{}).Promote(source.ctx, o); !strings.Contains(fmt.Sprint(err), "nothing was promoted") {
		t.Errorf("the promotion returned %v, want it to fail", err)
	}
	destination.wantOffsets("g", map[string]int64{"t": 2})
}

// Only the topic busy shows that the source was restored from an older copy of its disk.
func TestARestoredSourceDoesNotLookLikeGroupsThatStartedOver(t *testing.T) {
	broker, snapshot := processtest.Start(t, "kafka.port=0"), processtest.NewNode(t, "kafka.port=0")
	source, destination := connect(t, broker), startFixture(t)
	for _, topic := range []string{"busy", "quiet"} {
		source.create(topic, 1)
		source.produce(topic, 0, "a", "b", "c")
	}
	source.commit("absent", "busy", 1)
	source.commit("lower", "quiet", 1)
	broker.Stop()
	must(t, os.CopyFS(snapshot.Data, os.DirFS(broker.Data)))
	broker.Start()
	source = connect(t, broker)
	source.produce("busy", 0, "lost")
	source.commit("absent", "quiet", 2)
	source.commit("lower", "quiet", 2)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()

	snapshot.Start()
	source = connect(t, snapshot)
	source.commit("clock", "quiet", 1)
	m = runMirror(source, destination, Options{})
	m.awaitState("busy", StateStopped, "the source ends at offset 3")
	destination.awaitCommitted("clock", "quiet", 1)
	source.commit("clock", "quiet", 2)
	destination.awaitCommitted("clock", "quiet", 2) // the checkpoint before it has been written in full
	destination.wantOffsets("absent", map[string]int64{"quiet": 2})
	destination.wantOffsets("lower", map[string]int64{"quiet": 2})
}
