package cluster

import (
	"testing"
	"time"
)

func TestTwoForcedControllersUseDifferentProducerIDs(t *testing.T) {
	first, second := NewMetadata(Options{}), NewMetadata(Options{})
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	first.SkipAhead(now)
	second.SkipAhead(now.Add(time.Minute))
	if gap := second.producerNext - first.producerNext; gap < 1e8 {
		t.Errorf("a minute later, producer IDs begin only %d higher", gap)
	}
}

func TestAWrongClockDoesNotReachTransactionalProducerIDs(t *testing.T) {
	m := NewMetadata(Options{})
	m.SkipAhead(time.Date(2070, 1, 1, 0, 0, 0, 0, time.UTC))
	if m.producerNext.Transactional() {
		t.Errorf("the next producer ID, %d, is transactional", m.producerNext)
	}
}
