package backup

import (
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestStatesOfDeadLettersFollowTheirMessagesToNewOffsets(t *testing.T) {
	s := restoredStates{left: []DeadLetters{{2, 4, false}, {8, 21, false}, {22, 23, true}, {24, 99, false}}}
	s.add(10, 0, 5) // the backup has the offsets [10, 15) and [20, 25)
	s.add(20, 5, 5)
	want := []pulsemq.DeadLetterRange{{BaseOffset: 0, NextOffset: 6, State: pulsemq.DeadLetterReplayed},
		{BaseOffset: 7, NextOffset: 8, State: pulsemq.DeadLetterDiscarded},
		{BaseOffset: 9, NextOffset: 10, State: pulsemq.DeadLetterReplayed}}
	if !slices.Equal(s.ranges, want) {
		t.Errorf("got %v, want %v", s.ranges, want)
	}
}
