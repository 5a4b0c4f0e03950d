package mirror

import (
	"log/slog"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// onLine is a log that calls a function before it returns from the line that contains a text.
type onLine struct {
	text string
	call func()
}

func (o onLine) Write(line []byte) (int, error) {
	if strings.Contains(string(line), o.text) {
		o.call()
	}
	return len(line), nil
}

func TestAPromotionFailsIfTheSourceResumesWhileItWaitsForConsumers(t *testing.T) {
	cases := map[string]func(source *fixture){
		"still receiving messages": func(source *fixture) { source.produce("t", 0, "late") },
		"still committing offsets": func(source *fixture) { source.commit("g", "t", 2) },
	}
	for want, resume := range cases {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			source, destination := startFixture(t), startFixture(t)
			source.create("t", 2)
			source.produce("t", 0, "a", "b")
			source.produce("t", 1, "c") // the group lacks an offset here
			source.commit("g", "t", 1)
			running := runMirror(source, destination, Options{})
			running.awaitCheckpoint()
			running.stop()
			destination.startConsumer("g", pulsemq.GroupTopics("t"))

			m := newMirror(source, destination, Options{})
			m.options.Log = slog.New(slog.NewTextHandler(onLine{"waiting for the consumers", func() { resume(source) }}, nil))
			if _, err := m.Promote(source.ctx, promptly(nil)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
			if destination.setting("t", keyMirror) != "true" || destination.setting("t", keyReleased) != "" {
				t.Error("want the topic to be a mirror that holds its groups again")
			}
		})
	}
}
