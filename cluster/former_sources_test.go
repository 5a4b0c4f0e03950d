package cluster

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// withDeniedChain returns metadata in which failed jobs go from payroll to failed, and from there to dead. The user
// app may read every topic except payroll.
func withDeniedChain(t *testing.T, level core.Level) *Metadata {
	m := withTopics(t, level)
	m.access = m.access.WithACLs(accesstest.ACLs("allow User:app read on topic:*", "deny User:app read on topic:payroll"))
	for i, route := range [][2]string{{"failed", "dead"}, {"payroll", "failed"}, {"orders", "failed"}} {
		if _, err := m.Apply(&TopicCreate{Topic: core.TopicID{9, byte(i)}, Name: route[0], Partitions: 1, Leader: 1,
			Overrides: []Setting{{proto.TopicConfigDeadLetterTopic, route[1]}}}); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func unsetOnTopic(m *Metadata, topic, key string) *proto.Error {
	c, _, err := m.PlanAlter(&proto.AlterTopicRequest{Name: topic, Unset: []string{key}}, Rules{Node: 1})
	if err == nil {
		_, err = m.Apply(c)
	}
	return err
}

// endRoute unsets a topic's dead-letter topic, or deletes the topic.
func endRoute(m *Metadata, topic string, deletes bool) *proto.Error {
	if !deletes {
		return unsetOnTopic(m, topic, proto.TopicConfigDeadLetterTopic)
	}
	c, err := m.PlanDelete(&proto.DeleteTopicRequest{Name: topic})
	if err == nil {
		_, err = m.Apply(c)
	}
	return err
}

// wantClosed checks that app can't read the topics that still exist, also after a restart.
func wantClosed(t *testing.T, m *Metadata, after string, topics ...string) {
	t.Helper()
	restored := NewMetadata(Options{})
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	for _, v := range []core.View{m.View(), restored.View()} {
		p := access.Of(v).Permissions(&access.Identity{Name: "user:app"}).WithDeadLetters(access.DeadLetterRoutes(v))
		for _, topic := range topics {
			if v.TopicByName(topic) != nil && p.ReadsTopic(topic) {
				t.Errorf("after %s, the denied user can read %s", after, topic)
			}
		}
	}
}

func TestAFormerDeadLetterTopicKeepsItsDenies(t *testing.T) {
	type step struct {
		topic   string
		deletes bool
	}
	for _, steps := range [][]step{
		{{"payroll", false}, {"failed", false}},
		{{"failed", false}, {"payroll", false}, {"orders", false}, {"failed", true}},
		{{"payroll", true}, {"orders", true}, {"failed", true}},
	} {
		m := withDeniedChain(t, core.LevelSafeDefaults)
		for i, s := range steps {
			if err := endRoute(m, s.topic, s.deletes); err != nil {
				t.Fatal(err)
			}
			wantClosed(t, m, fmt.Sprint(steps[:i+1]), "failed", "dead")
		}
		if got := m.View().TopicByName("dead").Config.FormerSources; got != "failed,orders,payroll" {
			t.Errorf("after %v, got the former sources %q, want every topic whose jobs can have arrived", steps, got)
		}
		rejected(t, "unset", unsetOnTopic(m, "dead", proto.TopicConfigDeadLetterFormerSources), proto.CodeInvalidConfig, "can't be removed")
	}
}

func TestALaterDenyCoversAFormerDeadLetterTopic(t *testing.T) {
	for _, deletes := range []bool{false, true} {
		m := withDeniedChain(t, core.LevelSafeDefaults)
		policy := m.access
		m.access = access.Empty
		for _, topic := range []string{"payroll", "orders", "failed"} {
			if err := endRoute(m, topic, deletes); err != nil {
				t.Fatal(err)
			}
		}
		m.access = policy
		wantClosed(t, m, "a later deny", "failed", "dead")
	}
}

func TestAGroupsFormerDeadLetterTopicKeepsEveryDeny(t *testing.T) {
	m := withTopics(t, core.LevelSafeDefaults)
	m.access = m.access.WithACLs(accesstest.ACLs("allow User:app read on topic:*", "deny User:app read on topic:pay*"))
	for _, target := range []string{"dead", core.FollowTopic} {
		if err := alterGroup(m, "g", nil, deadLetter(target)); err != nil {
			t.Fatal(err)
		}
		wantClosed(t, m, "setting "+target, "dead")
	}
}

func TestADeniedRouteCannotEndBeforeTheUpgradeIsFinalized(t *testing.T) {
	m := withDeniedChain(t, core.LevelSafeDefaults-1)
	if err := alterGroup(m, "g", nil, deadLetter("dead")); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]*proto.Error{"unset": endRoute(m, "payroll", false), "delete": endRoute(m, "payroll", true),
		"chain": endRoute(m, "failed", false), "group": alterGroup(m, "g", []string{proto.TopicConfigDeadLetterTopic})} {
		rejected(t, name, err, proto.CodeInvalidRequest, "upgrade finalize")
	}
	if err := endRoute(m, "orders", false); err != nil {
		t.Errorf("a route without a deny can't end: %v", err)
	}
	// Release 0.9 may have logged such a command, and must still be able to read the result.
	if _, err := m.Apply(&TopicDelete{Topic: m.View().TopicByName("payroll").ID}); err != nil || m.View().TopicByName("failed").Config.FormerSources != "" {
		t.Errorf("replaying a deletion returned %v and left the settings %v", err, m.View().TopicByName("failed").Overrides)
	}
}

func TestTheLastRouteToALimitedTopicCannotEndBeforeTheUpgradeIsFinalized(t *testing.T) {
	m := withDeniedChain(t, core.LevelSafeDefaults-1)
	m.access = access.Empty
	applyAll(t, m, &TopicAlter{Topic: m.View().TopicByName("failed").ID, Set: []Setting{{proto.TopicConfigRetentionBytes, "1MiB"}}})
	if err := endRoute(m, "payroll", true); err != nil {
		t.Fatalf("one of two routes can't end: %v", err)
	}
	rejected(t, "unset", endRoute(m, "orders", false), proto.CodeInvalidRequest, "upgrade finalize")
	rejected(t, "delete", endRoute(m, "orders", true), proto.CodeInvalidRequest, "upgrade finalize")

	// Finalizing ends the option to roll back, so the error names another way.
	rejected(t, "delete", endRoute(m, "orders", true), proto.CodeInvalidRequest, "retention.unfinished=delete")
	applyAll(t, m, &TopicAlter{Topic: m.View().TopicByName("failed").ID, Set: []Setting{{proto.TopicConfigRetentionUnfinished, "delete"}}})
	if err := endRoute(m, "orders", true); err != nil {
		t.Errorf("the route can't end although its topic protects nothing: %v", err)
	}
}

func TestTooManyFormerSourcesBecomeAnyTopic(t *testing.T) {
	var sources core.FormerSources
	for i := range 1000 {
		if sources = sources.With(fmt.Sprint("topic-", i)); !sources.Covers("topic-0", fmt.Sprint("topic-", i)) {
			t.Fatalf("%q has lost a name", sources)
		}
	}
	if sources != core.AnyTopic {
		t.Errorf("got a list of %d bytes, want %s", len(sources), core.AnyTopic)
	}
}
