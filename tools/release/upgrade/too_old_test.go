package upgrade

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A backup or mirror of these brokers could omit jobs.
func TestPulsectlRejectsBrokersBelowTheFloor(t *testing.T) {
	t.Parallel()
	old, previous, current := withLevel(t, core.LevelFloor-1), previousRelease(t), currentRelease(t)
	const tooOld = "1 the broker is too old"
	s, other := &fixture{t, processtest.NewNode(t, "kafka.port=0")}, &fixture{t, processtest.NewNode(t, "kafka.port=0")}
	other.with(current).Start()
	other.Ctl.Run("topic create other")
	wantRejected := func() {
		t.Helper()
		s.Ctl.Expect("backup "+t.TempDir(), tooOld)
		s.Ctl.Expect("mirror run --from kafka://"+other.Kafka, tooOld)
		other.Ctl.Expect("mirror run --from kafka://"+s.Kafka, tooOld)
		s.wantLevel(old.level)
	}
	s.with(old).Start()
	s.ctl(old, "topic create jobs")
	wantRejected()
	s.Stop()
	s.with(previous).Start()
	wantRejected()

	s.ctl(previous, "upgrade finalize --execute")
	s.Ctl.Run("backup " + t.TempDir())
	other.Ctl.Expect("mirror status --from kafka://"+s.Kafka, "0 jobs +missing")
}
