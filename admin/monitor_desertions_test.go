package admin

import (
	"log/slog"
	"slices"
	"testing"
	"time"
)

func TestAFlappingMemberIsOneEventAMinuteAndHidesNoOther(t *testing.T) {
	var events Events
	var d desertions
	began := time.Now()
	for second := range uint64(600) {
		counts := map[string]uint64{"flaps": min(second+1, 100), "once": min(second/30, 1),
			"stays": 0}
		if second >= 300 { // read anew
			counts["flaps"] = 0
		}
		d.note(slog.New(events.Handler()), began.Add(time.Duration(second)*time.Second), counts)
	}
	var got []string
	for _, e := range events.list() {
		got = append(got, e.Fields["groups"])
	}
	if want := []string{"[flaps]", "[flaps once]", "[flaps]"}; !slices.Equal(got, want) {
		t.Errorf("the events name %q, want %q", got, want)
	}
}
