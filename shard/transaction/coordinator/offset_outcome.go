package coordinator

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A group's coordinator asks for the outcome of a staged offset, in case its partition goes offline (ADR 17).
// Unlike a partition, it may ask after the transaction has finished.

const (
	finishedOffsetsMax  = 1024
	finishedOffsetBytes = 56
)

// finishedOffsets holds the outcomes of the latest offsets in finished Kafka transactions. Snapshots omit it.
type finishedOffsets struct {
	ring   []finishedOffset
	oldest int
}

type finishedOffset struct {
	key    intentKey
	ending ending
}

func (f *finishedOffsets) add(t *transaction) {
	if t.id.forSDK() {
		return
	}
	for i := range t.intents {
		switch in := &t.intents[i]; {
		case in.kind != core.IntentOffset:
		case len(f.ring) < finishedOffsetsMax:
			f.ring = append(f.ring, finishedOffset{in.intentKey, t.ending})
		default:
			f.ring[f.oldest] = finishedOffset{in.intentKey, t.ending}
			f.oldest = (f.oldest + 1) % finishedOffsetsMax
		}
	}
}

// outcomeOf returns the result of a mail.OutcomeQuery.
func (s *state) outcomeOf(key intentKey) mail.JoinResult {
	if t := s.byIntent[key]; t != nil {
		return t.ending.queryResult()
	}
	ring := s.finishedOffsets.ring
	if i := slices.IndexFunc(ring, func(f finishedOffset) bool { return f.key == key }); i >= 0 {
		return ring[i].ending.queryResult()
	}
	return mail.JoinFenced
}

func (how ending) queryResult() mail.JoinResult {
	switch how {
	case notEnded:
		return mail.JoinGranted
	case committed:
		return mail.JoinCommitted
	case abortedByLostHistory: // the partition may have the marker of a lost commit
		return mail.JoinFenced
	}
	return mail.JoinAborted
}
