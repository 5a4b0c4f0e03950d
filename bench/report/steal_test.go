package report

import (
	"strings"
	"testing"
)

func TestStealNoteAppearsOnlyIfARunWasAffected(t *testing.T) {
	clean := Environment{Steal: &StealCounts{}}
	if note := StealNote(Environment{}, clean); note != "" {
		t.Errorf("got %q for clean runs, want no note", note)
	}
	note := StealNote(Environment{Steal: &StealCounts{Discarded: 2}}, clean, Environment{Steal: &StealCounts{Kept: 1}})
	if !strings.Contains(note, "2 discarded, 1 kept") {
		t.Errorf("got %q, want the sum of all reports", note)
	}
}
