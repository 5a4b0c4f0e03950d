package admin

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// settingsView has a number of queue groups with settings.
type settingsView struct {
	core.View
	groups int
}

func (v settingsView) QueueGroups(each func(*core.QueueGroup) bool) {
	for i := 0; i < v.groups && each(new(core.QueueGroup)); i++ {
	}
}

func TestQueueSettingsAreNearTheirLimitFromTheDocumentedNumberOn(t *testing.T) {
	for groups, want := range map[int]bool{0: false, 1599: false, 1600: true, 4000: true} {
		if got := QueueSettingsNearLimit(settingsView{groups: groups}); got != want {
			t.Errorf("with %d groups: got %v, want %v", groups, got, want)
		}
	}
}
