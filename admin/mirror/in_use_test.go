package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAGroupThatAlreadyReadsAtTheDestinationKeepsRunning(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a")
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("jobs", "0-1")
	cache := destination.startConsumer("cache", pulsemq.GroupTopics("jobs"))
	cache.await(t, "cache", "a")
	source.commit("cache", "jobs", 1)
	source.join("cache", "jobs")
	m.awaitRounds(3)
	destination.wantHeld("jobs")
	m.stop()
	runMirror(source, destination, Options{}).awaitRounds(3)
	if destination.wantHeld("jobs"); t.Failed() {
		return
	}
	source.produce("jobs", 0, "b")
	cache.await(t, "cache", "a", "b")
	wantGroupProblem(source, destination, "cache")
}
