package replay

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A mark says that the log is durable up to some index, as of some generation. If a later
// generation starts at or below that index, the log was truncated there, so the mark is valid only
// for the entries before the truncation.
func TestLaterGenerationCapsMarks(t *testing.T) {
	p := &Partition{Checkpoint: format.Checkpoint{Flags: format.CheckpointReplicated},
		Generations: []Generation{{Generation: 2, Start: 10},
			{Generation: 3, Start: 15}}}
	for _, c := range []struct {
		index      core.Index
		generation core.Generation
		want       core.Index
	}{
		{9, 1, 9}, {12, 1, 9}, {20, 1, 9}, // capped by generation 2
		{12, 2, 12}, {20, 2, 14}, // capped by generation 3
		{20, 3, 20},
	} {
		if got := p.ValidUpTo(c.index, c.generation); got != c.want {
			t.Errorf("durable up to %d in generation %d: %d is left, want %d", c.index,
				c.generation, got, c.want)
		}
	}
}

// A log may be truncated between two checkpoints. The second one then belongs to a new generation,
// and entries that were truncated no longer count as durable.
func TestCheckpointsOfTwoGenerations(t *testing.T) {
	entry := func(g core.Generation, start, durable core.Index) *format.Checkpoint {
		return &format.Checkpoint{Partition: 16, Term: 1, Flags: format.CheckpointReplicated,
			Generation:      g,
			GenerationStart: start,
			Durable:         durable, Sealed: format.SealedPoint{Segment: 1, Index: durable}}
	}
	for name, c := range map[string]struct {
		second *format.Checkpoint
		want   core.Index
	}{
		"same generation":    {entry(1, 1, 8), 12},
		"begins behind it":   {entry(2, 13, 0), 12},
		"has cut some of it": {entry(2, 10, 4), 9},
		"has cut, and grown": {entry(2, 10, 11), 11},
	} {
		var p Partition
		p.Merge(entry(1, 1, 12))
		p.Merge(c.second)
		if got := p.Checkpoint.Durable; got != c.want {
			t.Errorf("%s: durable up to %d, want %d", name, got, c.want)
		}
		if sealed := p.Checkpoint.Sealed.Index; sealed > c.want {
			t.Errorf("%s: sealed up to %d, durable up to %d", name, sealed, c.want)
		}
	}
}
