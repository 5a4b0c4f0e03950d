package core

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAMirrorHoldsExactlyTheListedGroups(t *testing.T) {
	groups := []string{"billing", "a,b", " spaced ", "100%", "%2C", "zażółć"}
	text, count := FormatHeldGroups(groups)
	c, errs := ParseTopicConfig(map[string]string{"mirror": "true", "mirror.held.groups": text}, TopicConfig{})
	if got := ParseHeldGroups(c.MirrorState.HeldGroups); len(errs) > 0 || count != len(groups) || !slices.Equal(got, groups) {
		t.Fatalf("the setting %q has the groups %q and the errors %v, want %q", text, got, errs, groups)
	}
	for _, group := range append([]string{"a", "b", "bill", "spaced", ","}, groups...) {
		if want := slices.Contains(groups, group); c.HoldsGroup(group) != want {
			t.Errorf("HoldsGroup(%q) is %v, want %v", group, !want, want)
		}
	}
	if c.Mirror = false; c.HoldsGroup("billing") {
		t.Error("a promoted topic holds a group")
	}
	if text, count = FormatHeldGroups(slices.Repeat([]string{strings.Repeat("g", 255)}, 100)); count != 64 || len(text) > HeldGroupsBytesMax {
		t.Errorf("%d long names take %d bytes, want the 64 that fit", count, len(text))
	}
}

func TestOnlyAMirrorWithALimitIsStale(t *testing.T) {
	caughtUp := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		mirror, limit string
		age           time.Duration
		want          bool
	}{
		{"true", "10m", 9 * time.Minute, false},
		{"true", "10m", 11 * time.Minute, true},
		{"false", "10m", 11 * time.Minute, false},
		{"true", "", 100 * Day, false}, // a mirror of release 0.7
	} {
		given := map[string]string{"mirror": test.mirror, "mirror.caught.up": caughtUp.Format(time.RFC3339)}
		if test.limit != "" {
			given["mirror.max.lag.ms"] = test.limit
		}
		c, errs := ParseTopicConfig(given, new(Config).TopicDefaults())
		if got := c.MirrorNeedsAttention(caughtUp.Add(test.age).UnixMilli()); got != test.want || len(errs) > 0 {
			t.Errorf("%+v: got %v and the errors %v", test, got, errs)
		}
	}
}

func TestAMirrorHoldsTheSelectedGroupsUnlessTheyAreReleased(t *testing.T) {
	c := TopicConfig{Mirror: true, MirrorState: MirrorState{HeldGroups: "listed,started", ReleasedGroups: "started,bill-started",
		HeldSelection: FormatHeldSelection([]string{"bill*", "!a,b", "ab*b*ba"}, []string{"*-local", "listed"})}}
	for group, want := range map[string]bool{"bill": true, "billing": true, "!a,b": true, "abbba": true, "ab-b-ba": true, "listed": true,
		"bil": false, "a,b": false, "abba": false, "aba": false, "billing-local": false, "started": false, "bill-started": false} {
		if c.HoldsGroup(group) != want {
			t.Errorf("HoldsGroup(%q) is %v, want %v", group, !want, want)
		}
	}
	if c.MirrorState.HeldSelection = FormatHeldSelection(nil, nil); !c.HoldsGroup("any") {
		t.Error("a selection without patterns doesn't hold all groups")
	}
	if c.Mirror, c.MirrorState.Divergence = false, "left over"; c.HoldsGroup("any") || c.MirrorNeedsAttention(0) {
		t.Error("a promoted topic holds a group, or raises an alert for a divergence")
	}
}
