package netio

import (
	"fmt"
	"testing"
	"time"
)

func TestRejectedLoginsAreBoundedAndForgotten(t *testing.T) {
	var l rejectedLogins
	now := int64(0)
	for i := range 3 * rejectedLoginsMax {
		now += int64(time.Second)
		l.record("", fmt.Sprintf("10.0.1.%d:1", i), "scanner", now)
		l.record("user:shop", fmt.Sprintf("10.0.0.1:%d", i+1), "shop", now)
	}
	list := l.recent(now + int64(time.Minute))
	want := RejectedLogin{"user:shop", "10.0.0.1", "shop", time.Minute, now}
	if got := list[len(list)-1]; len(list) != rejectedLoginsMax || list[len(list)-3].Principal != "" || got != want {
		t.Errorf("got %d entries that end with %v, want %d and %v", len(list), got, rejectedLoginsMax, want)
	}
	if list := l.recent(now + rejectedLoginTTL + 1); list != nil {
		t.Errorf("old failures are still listed: %v", list)
	}
}
