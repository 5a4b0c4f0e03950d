package mirror

import (
	"context"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAMirrorRefusesToStopGroupsThatAreRunningAtTheDestination(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a")
	runBriefly := func(o Options) {
		m := runMirror(source, destination, o)
		m.awaitCheckpoint()
		m.stop()
	}
	forgetSelection := func() {
		destination.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyHeld: "held"}, Unset: []string{keyHeldSelection}})
	}
	runBriefly(Options{})
	forgetSelection()
	destination.startWorker("held")
	destination.awaitMember("held")
	destination.startConsumer("cache", pulsemq.GroupTopics("jobs")).await(t, "cache", "a")
	destination.startWorker("indexer").await(t, "indexer", "a")

	ctx, stop := context.WithCancel(source.ctx)
	ended := make(chan error, 1)
	go func() { ended <- newMirror(source, destination, Options{}).Run(ctx) }()
	processtest.Eventually(t, func() bool { return len(ended) > 0 || destination.setting("jobs", keyHeldSelection) != "" })
	stop()
	err := <-ended
	for _, want := range []string{`: "cache", "indexer";`, "--exclude-group", "--hold-groups"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want an error with %s", err, want)
		}
	}

	runBriefly(Options{Groups: Select(nil, []string{"cache", "indexer"})})
	destination.wantJoin("new", false)
	forgetSelection()
	runBriefly(Options{HoldGroups: true})
	destination.wantJoin("cache", false)
}
