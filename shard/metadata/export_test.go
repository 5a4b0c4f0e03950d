package metadata

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/proto"
)

// These are for the tests in package metadata_test.

const ChangesMax = changesMax

func (s *Service) ReplayBatch(batch proto.Batch) error { return s.replayBatch(batch) }
func (s *Service) Replica() *replica.Replica           { return &s.replica }
