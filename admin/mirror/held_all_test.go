package mirror

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestHoldGroupsReleasesNoGroupBeforeThePromotion(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b", "c")
	source.commit("billing", "jobs", 1)
	waiting := destination.startConsumer("billing", pulsemq.GroupTopics("jobs"))
	m := runMirror(source, destination, Options{HoldGroups: true})
	destination.awaitBounds("jobs", "0-3")
	for offset := int64(1); offset <= 2; offset++ { // the group has no consumers at the source
		source.commit("billing", "jobs", offset)
		destination.awaitCommitted("billing", "jobs", offset)
		m.awaitCheckpoint()
		destination.wantHeld("jobs", "billing")
	}
	m.stop()
	destination.force()
	waiting.await(t, "billing", "c")
}

func TestHoldGroupsHoldsGroupsThatHaveNotCommitted(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.create("existing", 1)
	source.commit("idle", "jobs", 0)
	destination.create("existing", 1, keyMirror+"=true")
	m := newMirror(source, destination, Options{HoldGroups: true, Groups: Select(nil, []string{"local"})})
	m.mode = modeRun
	must(t, m.updateTopics(source.ctx, true))
	wantHeld := func(want ...string) {
		t.Helper()
		destination.wantHeld("jobs", want...)
		destination.wantHeld("existing", want...)
	}
	wantHeld("idle")

	// Below feature level 14, a topic has no patterns, so a new group can join at the standby.
	destination.alter("jobs", pulsemq.TopicChange{Unset: []string{keyHeldSelection}})

	source.join("at-source", "jobs")
	for _, group := range []string{"at-standby", "local"} {
		destination.startConsumer(group, pulsemq.GroupTopics("jobs"))
		destination.awaitMember(group)
	}
	for range 2 { // the first time also removes the standby's member
		must(t, m.holdNewGroups(source.ctx))
		wantHeld("at-source", "at-standby", "idle")
	}
}

func TestAFullSettingKeepsTheGroupsThatMatterAndDoesNotChangeAgain(t *testing.T) {
	m := New(nil, nil, Options{HoldGroups: true})
	mirrored := &topic{name: "t"}
	m.topics["t"] = mirrored
	mirrored.stored.held = []string{"deleted"}
	reader := &sourceGroup{name: "z-reader", state: "Empty"}
	s := &survey{source: map[string]*sourceGroup{"z-reader": reader, "z-new": {name: "z-new", state: "Stable"}},
		byTopic: map[string][]*sourceGroup{"t": {reader}}, here: map[string]pulsemq.GroupListing{"z-here": {Members: 1}}}
	for i := range 200 {
		name := fmt.Sprintf("%0100d", i)
		s.source[name] = &sourceGroup{name: name, state: "Empty"}
	}
	text, changed := m.groupsToHold("t", s, nil)
	held := core.ParseHeldGroups(text)
	if want := []string{"z-here", "z-new", "z-reader"}; !changed || len(text) > core.HeldGroupsBytesMax ||
		!slices.Equal(held[:3], want) || slices.Contains(held, "deleted") {
		t.Fatalf("got %d bytes that begin with %.100q, want a full setting that begins with %q", len(text), text, want)
	}
	mirrored.stored.held, s.source["z-new"].state = held, "Empty"
	if _, changed := m.groupsToHold("t", s, nil); changed {
		t.Error("the setting has changed, although only a held group's consumers have stopped")
	}
}

func TestHoldingGroupsDoesNotNeedTheOperatePermission(t *testing.T) {
	source, destination := startFixture(t), startSecured(t)
	source.create("jobs", 1)
	source.commit("billing", "jobs", 0)
	destination.addUser("mirror")
	for _, right := range []proto.Right{proto.RightManage, proto.RightProduce, proto.RightConsume} {
		destination.alter(pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:mirror", Grant: &pulsemq.Grant{Right: right, Name: "jobs"}})
	}
	m := newMirror(source, destination.fixture, Options{HoldGroups: true})
	m.admin = processtest.Connect(t, destination.address, pulsemq.ClientUser("mirror", password("mirror"))).Admin()
	if _, err := m.admin.DescribeCluster(source.ctx); !errors.Is(err, pulsemq.ErrNotAllowed) {
		t.Fatalf("got %v, want a user that may not read the feature level", err)
	}
	m.run(source.ctx)
	destination.awaitBounds("jobs", "0-0")
	destination.wantHeld("jobs", "billing")
}
