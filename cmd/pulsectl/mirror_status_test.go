package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestMirrorStatusReportsThePatternsThatHoldGroups(t *testing.T) {
	source, standby := processtest.Start(t, "kafka.port=0"), processtest.Start(t)
	for _, topic := range []string{"a", "b", "plain"} {
		source.Ctl.Run("topic create --partitions 1 " + topic)
		standby.Ctl.Run("topic create --partitions 1 --config mirror=true " + topic)
	}
	standby.Ctl.Run("topic alter a --config mirror.held.selection=*,!cache")
	standby.Ctl.Run("topic alter b --config mirror.held.selection=*,!cache")
	status := "mirror status --from kafka://" + source.Kafka
	const note = `note: the groups that match "*,!cache" are held in 2 topics, including a; to change that, restart mirror run with other --group`
	if r := standby.Ctl.Try(status); strings.Count(r.Stderr, "note:") != 1 || !strings.Contains(r.Stderr, note) {
		t.Errorf("got %+v, want only this note: %s", r, note)
	}
	if r := standby.Ctl.Try(status + " -o json"); strings.Count(r.Output, `"held_selection":"*,!cache"`) != 2 {
		t.Errorf("got %+v, want the patterns of two topics", r)
	}
}
