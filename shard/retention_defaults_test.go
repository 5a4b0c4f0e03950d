package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestARestartWithALowerDefaultRetentionDeletesNothing(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster's defaults never change")
	s := newHarmScene(t, "")
	restart := func(retention time.Duration) {
		s.Defaults.RetentionTime = retention
		shardtest.PowerLoss(s.Node)
	}
	want := func(topic string, retention time.Duration) {
		t.Helper()
		if got := s.View.TopicByName(topic).Config.RetentionTime; got != retention {
			t.Fatalf("topic %s keeps messages for %v, want %v", topic, got, retention)
		}
	}
	s.stream()
	restart(30 * core.Day)
	want("jobs", 30*core.Day)

	restart(time.Hour)
	want("jobs", 30*core.Day)
	s.Create("new", 1)
	restart(time.Hour)
	want("jobs", 30*core.Day)
	want("new", time.Hour)

	s.Clock.Advance(10 * time.Minute)
	s.RunUntilIdle()
	s.wantHarm("-retention.ms", "delete up to 30 stored messages") // so they are still there
	restart(time.Hour)
	want("jobs", time.Hour)
}
