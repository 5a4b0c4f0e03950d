package backup

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Without the setting, a user who was denied the former source could read its dead letters after a restore.
func TestRestoreKeepsTheFormerSourcesOfADeadLetterTopic(t *testing.T) {
	t.Parallel()
	const key = proto.TopicConfigDeadLetterFormerSources
	s, dir := startBroker(t), t.TempDir()
	s.create("dead", key+"=payroll")
	s.produce("dead", "=letter")
	s.backUp(dir)
	d := restored(t, dir)
	d.wantMessages("dead", "=letter")
	described, err := d.DescribeTopic(d.ctx, "dead")
	must(t, err)
	var got string
	for _, c := range described.Config {
		if c.Key == key {
			got = c.Value
		}
	}
	if got != "payroll" {
		t.Errorf("the restored topic has %s=%q, want payroll", key, got)
	}
}
