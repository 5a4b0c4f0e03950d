package mirror

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/restoring"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestMirrorCommandsLeaveAnUnfinishedRestoreAlone(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	mark := []string{keyProblem + "=" + restoring.Problem, keySource + "=" + pulsemq.TopicID{1}.String()}
	stages := map[string][]string{"loading": append([]string{keyMirror + "=true", keyHeldSelection + "=*"}, mark...), "scheduling": mark}
	for topic, settings := range stages {
		t.Run(topic, func(t *testing.T) {
			destination.create(topic, 1, settings...)
			describe := func() map[string]string {
				d, err := destination.admin.DescribeTopic(destination.ctx, topic)
				must(t, err)
				return settingsOf(&d)
			}
			before := describe()
			if _, err := newMirror(source, destination, only(topic)).Force(source.ctx, true, 0); !errors.Is(err, ErrNoMirrors) {
				t.Errorf("a forced promotion got %v, want it to find no mirror", err)
			}
			for _, discard := range []bool{false, true} {
				if _, err := destination.tryDemote(only(topic), DemoteOptions{Discard: discard}); err == nil || !strings.Contains(err.Error(), restoring.Problem) {
					t.Fatalf("a demotion got %v, want it to refuse", err)
				}
			}
			source.create(topic, 1)
			m := runMirror(source, destination, only(topic))
			m.awaitState(topic, StateSkipped, restoring.Problem)
			m.stop()
			if after := describe(); !maps.Equal(after, before) {
				t.Errorf("the topic has the settings %v, want %v", after, before)
			}
		})
	}
}
