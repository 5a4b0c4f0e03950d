package mirror

import (
	"context"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAStandbyRaisesAnAlertWhileItsMirrorIsNotRunning(t *testing.T) {
	standby := processtest.Start(t)
	source, destination := startFixture(t), connect(t, standby)
	source.create("t", 1)
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("t", "0-0")
	destination.awaitSetting("t", keyLagMax, "10m")
	m.stop()
	standby.AwaitMetric(0, "pulsemq_topic_mirror_problem_partitions", `topic="t"`)

	destination.alter("t", pulsemq.TopicChange{Set: map[string]string{keyCaughtUp: timeText(time.Now().Add(-time.Hour))}})
	standby.AwaitMetric(1, "pulsemq_topic_mirror_problem_partitions", `topic="t"`)
	if topics, err := newMirror(source, destination, Options{}).Inspect(source.ctx); err != nil || !strings.Contains(topics[0].Problem, "last caught up") {
		t.Errorf("want the status to report a stale copy, got %+v and %v", topics, err)
	}
	runMirror(source, destination, Options{})
	standby.AwaitMetric(0, "pulsemq_topic_mirror_problem_partitions", `topic="t"`)
}

func TestALowerLimitRenewsTheTimeWithoutACheckOfAllTopics(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	old := timeText(time.Now().Add(-time.Hour))
	destination.create("t", 1, keyMirror+"=true", keyCaughtUp+"="+old, keyLagMax+"=1d")
	m := checkTopics(source, destination)
	ctx, cancel := context.WithCancel(source.ctx)
	m.goroutines.Go(func() { m.followLimits(ctx) })
	defer m.goroutines.Wait()
	defer cancel()
	isRenewed := func() bool {
		_, err := m.readWatermarks(ctx)
		must(t, err)
		m.storeFindings(ctx, false)
		return destination.setting("t", keyCaughtUp) != old
	}
	if isRenewed() {
		t.Fatal("the time was renewed, although it is well within the limit")
	}
	destination.alter("t", pulsemq.TopicChange{Set: map[string]string{keyLagMax: "30m"}})
	processtest.Eventually(t, func() error { return processtest.Want(isRenewed(), "the time has not been renewed") })
}
