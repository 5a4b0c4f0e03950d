package shard_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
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

func TestHarmOfEndingTheLastDeadLetterRoute(t *testing.T) {
	const topic, group = "dead.letter.topic=dead", "group dead.letter.topic=dead"
	const loss = "let retention.bytes delete up to 20 waiting dead letters"
	for _, c := range []struct {
		routes              []string
		limit, change, harm string
	}{
		{[]string{topic}, "1MiB", "-dead.letter.topic", loss},
		{[]string{topic}, "1MiB", "dead.letter.topic=other", loss},
		{[]string{topic}, "1MiB", "-dead.letter.topic message.ttl.ms=1s", "make up to 5 stored messages expire sooner, and " + loss},
		{[]string{topic}, "1MiB", topic + " retention.ms=30d", ""},
		{[]string{topic}, "1GiB", "-dead.letter.topic", ""},
		{[]string{group}, "1MiB", "group -dead.letter.topic", loss},
		{[]string{group}, "1MiB", "group dead.letter.topic=other filter=key=a", loss},
		{[]string{topic, group}, "1MiB", "-dead.letter.topic", ""},
	} {
		t.Run(c.change, func(t *testing.T) {
			s := newHarmScene(t, "")
			s.keyed()
			s.Create("other", 1)
			harmScene{s.Node, s.Create("dead", 1).Partitions[0].ID}.large()
			for _, route := range c.routes {
				s.confirm(route)
			}
			limit := &proto.AlterTopicRequest{Name: "dead", AllowDataLoss: true, Set: []proto.TopicConfig{{Key: "retention.bytes", Value: c.limit}}}
			if err := s.Admin(limit).Err; err != nil {
				t.Fatal(err)
			}
			s.wantHarm(c.change, c.harm)
		})
	}
}
