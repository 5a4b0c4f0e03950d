package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// large stores 40 messages, of which the last 20 fit into 1 MiB.
func (s harmScene) large() { shardtest.ProduceN(s.Node, s.id, 40, 1, 50<<10) }

func TestAHoldDoesNotHideALowerRetention(t *testing.T) {
	fills := map[string]func(harmScene){"retention.ms=1h": harmScene.stream, "retention.bytes=1MiB": harmScene.large}
	idle := func(s harmScene) { s.start() }
	idleWithReader := func(s harmScene) { s.start(); s.commit(5) }
	stuckAtFirstJob := func(s harmScene) {
		w := s.start()
		w.Credit(35)
		w.Ack(1, 1, 35)
	}
	deadFirstJob := func(s harmScene) {
		w := s.start()
		w.Credit(1)
		w.MustSettle(shardtest.Outcome(proto.SettlementReject, 1, 0, 1))
	}
	const expiring = ", and make up to 20 stored messages expire sooner"
	const awaitsGroup = "retention.unfinished=reject-producers"
	for _, c := range []struct {
		name, settings string
		use            func(harmScene)
		byAge, bySize  string // the harm, after "delete up to"
	}{
		{"only unfinished jobs", "", idle, "", ""},
		{"a dead job", "", deadFirstJob, "", ""},
		{"lagging consumer", "", idleWithReader, "25 stored messages" + expiring, "15 stored messages"},
		{"finished jobs", "", stuckAtFirstJob, "29 stored messages", "19 stored messages"},
		{"no group yet", awaitsGroup, func(harmScene) {}, "", ""},
		{"lagging consumer and no group yet", awaitsGroup, func(s harmScene) { s.Groups(); s.commit(5) },
			"25 stored messages" + expiring, "15 stored messages"},
	} {
		for change, harm := range map[string]string{"retention.ms=1h": c.byAge, "retention.bytes=1MiB": c.bySize} {
			t.Run(c.name+" "+change, func(t *testing.T) {
				s := newHarmScene(t, c.settings)
				fills[change](s)
				c.use(s)
				if harm == "" {
					s.wantHarm(change, "")
				} else {
					s.wantHarm(change, "delete up to "+harm)
				}
			})
		}
	}
}

func TestHeldJobsThatAConsumerHasReadDoNotCount(t *testing.T) {
	for _, c := range []struct {
		fill         func(harmScene)
		change, harm string
	}{
		{harmScene.stream, "retention.ms=1h", "make up to 15 stored messages expire sooner"},
		{harmScene.large, "retention.bytes=1MiB", ""},
	} {
		s := newHarmScene(t, "")
		c.fill(s)
		s.start()
		s.commit(35)
		s.wantHarm(c.change, c.harm)
	}
}

func TestHarmOfALowerSizeLimitForDeadLetters(t *testing.T) {
	s := newHarmScene(t, "")
	s.Create("source", 1, "dead.letter.topic", "jobs")
	s.large()
	s.wantHarm("retention.bytes=1MiB", "delete up to 20 stored messages")
}

func TestHarmOfALowerAgeLimitForDeadLetters(t *testing.T) {
	s := newHarmScene(t, "")
	s.Create("source", 1, "dead.letter.topic", "jobs")
	s.stream()
	s.wantHarm("retention.ms=3h", "make up to 50 waiting dead letters expire sooner")
	s.wantHarm("retention.ms=1h", "delete up to 30 stored messages, and make up to 20 waiting dead letters expire sooner")
}

func TestAFailingJobDoesNotHideALowerRetention(t *testing.T) {
	s := newHarmScene(t, "retention.unfinished=delete")
	s.Create("dead", 1)
	s.confirm("dead.letter.topic=dead")
	s.queue()
	s.wantHarm("retention.ms=1h",
		"delete up to 30 stored messages, and delete up to 20 unfinished jobs, and make up to 20 unfinished jobs expire sooner")
}

func TestAFormerDeadLetterTopicKeepsItsWaitingDeadLetters(t *testing.T) {
	const route = "dead.letter.topic=dead"
	for name, c := range map[string]struct {
		route string
		end   proto.Message
	}{
		"unset":   {route, harmRequest("-dead.letter.topic", false, false)},
		"deleted": {route, &proto.DeleteTopicRequest{Name: "jobs"}},
		"group":   {"group " + route, harmRequest("group -dead.letter.topic", false, false)},
	} {
		t.Run(name, func(t *testing.T) {
			s := newHarmScene(t, "")
			dead := harmScene{s.Node, s.Create("dead", 1, "segment.bytes", "1MiB").Partitions[0].ID}
			dead.large()
			dead.large()
			s.confirm(c.route)
			set := func(key, value string) proto.Message {
				return &proto.AlterTopicRequest{Name: "dead", AllowDataLoss: true, Set: []proto.TopicConfig{{Key: key, Value: value}}}
			}
			change := func(requests ...proto.Message) {
				for _, r := range requests {
					if err := s.Admin(r).Err; err != nil {
						t.Fatal(err)
					}
				}
				queuetest.Pass(s.Node, 10*time.Minute)
			}
			change(set("retention.bytes", "1MiB"), c.end)
			queuetest.WantLogStart(s.Node, dead.id, "without a source", 0)
			change(set("retention.unfinished", "delete"))
			if first := s.One(s.FetchRequest(dead.id, 0)); first.Err == nil || first.Err.Code != proto.CodeOffsetOutOfRange {
				t.Errorf("with retention.unfinished=delete, a fetch of the oldest dead letter returned %v", first.Err)
			}
		})
	}
}
