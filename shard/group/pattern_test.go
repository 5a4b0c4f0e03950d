package group

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestAnOversizedPatternIsNeverCompiled(t *testing.T) {
	const pattern = `(?:xxxxxxxx){1000}`
	if _, err := compile(pattern); !errors.Is(err, core.ErrPatternTooLarge) {
		t.Errorf("got %v, want ErrPatternTooLarge", err)
	}
	stored := &Group{Members: []*Member{{ID: "a", Pattern: pattern}}}
	g, err := parseRecord("g", stored.AppendRecord(nil), 1)
	if err != nil {
		t.Fatalf("a group that an earlier release stored does not open: %v", err)
	}
	if m := g.Members[0]; m.Pattern != pattern || m.pattern != nil {
		t.Errorf("want the pattern kept but not compiled, got %+v", m)
	}
}
