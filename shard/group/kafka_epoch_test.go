package group

import (
	"math"
	"testing"
)

// Every offset commit uses an epoch, so a busy group passes 2^31 within weeks.
func TestMemberEpochsStayValidWhenTheyWrapAround(t *testing.T) {
	g := &Group{Kind: Stream}
	m := &Member{Epoch: math.MaxInt32 - 2, Version: math.MaxInt32 + 3}
	for epoch := m.Epoch - 2; epoch <= m.Version+2; epoch++ {
		got, ok := g.resolveEpoch(m, kafkaEpoch(epoch))
		if want := m.Epoch <= epoch && epoch <= m.Version; ok != want || ok && got != epoch {
			t.Errorf("epoch %d: got %d and valid=%t, want valid=%t", epoch, got, ok, want)
		}
	}
	for _, sent := range []int32{0, -1, math.MinInt32} {
		if _, ok := g.resolveEpoch(m, sent); ok {
			t.Errorf("epoch %d is valid", sent)
		}
	}
}
