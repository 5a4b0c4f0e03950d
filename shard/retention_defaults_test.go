package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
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

func TestALowerDefaultRetentionIsRecordedOnAFullDisk(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster's defaults never change")
	s := newHarmScene(t, "")
	s.stream()
	fs := s.Disks[0].Dir.FS.Crash(7, mem.CrashOptions{})
	fs.SetCapacity(1)
	s.Defaults.RetentionTime = time.Hour
	s.Restart(fs)
	queuetest.Pass(s.Node, 5*time.Minute)
	queuetest.WantLogStart(s.Node, s.id, "after the restart", 0)
	if got := s.View.TopicByName("jobs").Config.RetentionTime; got != shardtest.Config.RetentionTime {
		t.Errorf("the topic keeps messages for %v, want the former default", got)
	}
	if s.Service().State().RetentionUnrecorded() {
		t.Error("the new default has not been recorded")
	}
}
