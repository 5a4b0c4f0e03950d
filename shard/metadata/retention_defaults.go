package metadata

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// retentionRetryInterval is how long a single broker waits after it has failed to record its retention defaults.
const retentionRetryInterval = 10 * time.Second

// recordRetention proposes the retention defaults of a single broker's configuration. Startup doesn't wait for that,
// because a broker with a full disk must start. See cluster.RetentionDefaults.
func (s *Service) recordRetention() {
	c := &change{service: s, command: new(s.state.ConfiguredRetention())}
	c.done = func(err *proto.Error) {
		if err != nil {
			s.recordRetentionAt = s.shard.Now + int64(retentionRetryInterval)
			return
		}
		s.recordRetentionAt = 0
		s.logKeptDefaults(c.outcome.Kept)
	}
	s.recordRetentionAt = math.MaxInt64
	if err := s.submit(c); err != nil {
		c.done(err)
	}
}

func (s *Service) logKeptDefaults(kept []cluster.KeptDefault) {
	for _, k := range kept {
		s.shard.Ports.Log.Warn("a retention default was lowered; existing topics keep the former value until you unset it",
			"setting", k.Key, "kept", k.Value, "topics", k.Topics)
	}
}
