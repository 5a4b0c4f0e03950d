package coordinator

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestForgottenOrLostOffsetOutcomeIsUnknown(t *testing.T) {
	s := newState()
	for i := range core.PartitionID(finishedOffsetsMax + 1) {
		s.finishedOffsets.add(&transaction{id: &identity{name: "p"},
			ending:  []ending{committed, abortedByTimeout, abortedByLostHistory}[i%3],
			intents: []intent{{intentKey: intentKey{partition: i}, kind: core.IntentOffset}}})
	}
	for i, want := range []mail.JoinResult{mail.JoinFenced, mail.JoinAborted, mail.JoinFenced, mail.JoinCommitted} {
		if got := s.outcomeOf(intentKey{partition: core.PartitionID(i)}); got != want {
			t.Errorf("offset %d has result %d, want %d", i, got, want)
		}
	}
}
