package metadata

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// fullLog is a decider that rejects every command while it is full.
type fullLog struct {
	decider
	full      bool
	proposals int
}

func (l *fullLog) propose(*change) *proto.Error {
	if l.proposals++; l.full {
		return port.StorageError(core.ErrDiskFull)
	}
	return nil
}

func TestRecordingTheRetentionDefaultsIsRetried(t *testing.T) {
	log := &fullLog{full: true}
	s := &Service{shard: &port.Shard{}, state: cluster.NewMetadata(cluster.Options{}), decider: log}
	if _, err := s.state.Apply(&cluster.FeatureFinalize{Level: core.LevelSafeDefaults}); err != nil {
		t.Fatal(err)
	}
	const interval = int64(retentionRetryInterval)
	for _, step := range []struct {
		now       int64
		full      bool
		proposals int
	}{
		{0, true, 1}, {interval - 1, true, 1}, {interval, true, 2}, {2 * interval, false, 3},
		{10 * interval, false, 3}, // the command is still being written
	} {
		s.shard.Now, log.full = step.now, step.full
		localLog{service: s}.run()
		if log.proposals != step.proposals {
			t.Fatalf("after %d ns, the command has been proposed %d times, want %d", step.now, log.proposals, step.proposals)
		}
	}
}
