package kafka

import (
	"math"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestOutcomesOfAcknowledgements(t *testing.T) {
	outcomes := func(batches ...acknowledgement) ([]proto.SettledRange, *proto.Error) {
		return (&sharePart{attempts: map[int64]uint32{0: 1, 1: 1, 2: 2, 3: 2}}).outcomes(batches, 1)
	}
	batch := func(first, last int64, kinds ...int8) acknowledgement {
		return acknowledgement{FirstOffset: first, LastOffset: last, AcknowledgeTypes: kinds}
	}
	got, e := outcomes(batch(0, 1, 1), batch(2, 3, 1, 2))
	if e != nil || !slices.Equal(got, []proto.SettledRange{{NextOffset: 2, Attempt: 1},
		{BaseOffset: 2, NextOffset: 3, Attempt: 2},
		{BaseOffset: 3, NextOffset: 4, Attempt: 2, Outcome: proto.SettlementNack}}) {
		t.Errorf("%+v, %v", got, e)
	}
	for name, batches := range map[string][]acknowledgement{
		"not held":       {batch(0, math.MaxInt64, 1)},
		"overlapping":    {batch(0, 1, 1), batch(1, 2, 1)},
		"negative":       {batch(-1, 0, 1)},
		"backwards":      {batch(1, 0)},
		"without a type": {batch(0, math.MaxInt64)},
		"too few types":  {batch(0, 2, 1, 1)},
		"unknown type":   {batch(0, 0, 5)},
	} {
		if got, e := outcomes(batches...); e == nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
