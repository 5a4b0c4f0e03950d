package ring

import (
	"testing"
	"time"
)

func TestSpinnerAdapts(t *testing.T) {
	s := Spinner{Limit: 200 * time.Microsecond}
	for range 10 {
		s.Parked(s.Limit / 2)
	}
	if s.Time() != s.Limit {
		t.Errorf("spins for %v although parks are short", s.Time())
	}
	for range 10 {
		s.Parked(time.Second)
	}
	if s.Time() != 0 {
		t.Errorf("an idle thread still spins for %v", s.Time())
	}
}
