package backup

import "testing"

func TestARestoreDropsPreferredRacksWithAWarning(t *testing.T) {
	topic := &Topic{Name: "orders", Settings: map[string]string{"leader.racks": "east", "retention.ms": "1h"}}
	(&Manifest{Topics: []*Topic{topic}}).plan()
	if got := topic.settingsAt(stageUnrelated); len(got) != 1 || got["retention.ms"] != "1h" || len(topic.warnings) != 1 {
		t.Errorf("got the settings %v and the warnings %q, want only retention.ms and one warning", got, topic.warnings)
	}
}
