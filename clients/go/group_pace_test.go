package pulsemq

import (
	"slices"
	"testing"
	"time"
)

// pollSizes returns the sizes of an application's polls when there is a backlog.
func pollSizes(s *pollSize, polls int, fixed, each time.Duration) (sizes []int) {
	config := groupConfigDefault()
	for range polls {
		n := min(s.most, consumerConfigDefault().pollRecords)
		s.measured(n, fixed+time.Duration(n)*each, &config)
		sizes = append(sizes, n)
	}
	return sizes
}

func TestPollsGrowOnlyWhileARebalanceOrAShutdownWouldWaitForThem(t *testing.T) {
	for name, c := range map[string]struct {
		fixed, each time.Duration
		explicit    bool
		want        []int
	}{
		"quick":             {0, time.Microsecond, false, []int{100, 400, 1600, 6400, 8192}},
		"40 ms a message":   {0, 40 * time.Millisecond, false, []int{100, 250, 250, 250, 250}},
		"0.2 s a message":   {0, 200 * time.Millisecond, false, []int{100, 200, 100, 100, 100}},
		"2 s a message":     {0, 2 * time.Second, false, []int{100, 37, 37, 37, 37}},
		"40 s a poll":       {40 * time.Second, 0, false, []int{100, 187, 350, 656, 1230}},
		"an explicit limit": {0, 200 * time.Millisecond, true, []int{100, 375, 375, 375, 375}},
	} {
		if got := pollSizes(&pollSize{most: pollRecordsFirst, explicit: c.explicit}, 5, c.fixed, c.each); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestPollsShrinkWhenTheApplicationSlowsDown(t *testing.T) {
	s := &pollSize{most: pollRecordsFirst}
	pollSizes(s, 5, 0, time.Microsecond)
	if got := pollSizes(s, 2, 0, time.Minute); !slices.Equal(got, []int{8192, 1}) {
		t.Errorf("got %v, want one message after the first slow poll", got)
	}
	if got := pollSizes(s, 2, 0, 0); got[1] > 4 {
		t.Errorf("%d messages are trusted to be as quick as one", got[1])
	}
}
