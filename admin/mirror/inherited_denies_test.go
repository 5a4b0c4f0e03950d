package mirror

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// startWithDeniedReader returns a source with the topics jobs and failed, and an empty standby. The user app may
// read every topic except jobs.
func startWithDeniedReader(t *testing.T) (source, destination secured) {
	source, destination = startSecured(t), startSecured(t)
	source.create("jobs", 1)
	source.create("failed", 1)
	source.addUser("app")
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:app", Grant: &pulsemq.Grant{Right: proto.RightConsume, Prefix: true}})
	source.denyReading("jobs")
	return source, destination
}

func (s secured) denyReading(topic string) {
	s.alter(pulsemq.AccessChange{Op: proto.AccessOpAddACL, ACL: &access.ACL{Principal: "User:app", Host: "*",
		Resource: proto.ACLResourceTopic, Name: topic, Operation: proto.ACLOperationRead, Deny: true}})
}

// checkDenied returns an error if the user app may read the topic failed.
func (s secured) checkDenied() error {
	client := processtest.Connect(s.t, s.address, pulsemq.ClientUser("app", password("app")))
	defer client.Close()
	consumer, err := client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	must(s.t, err)
	defer consumer.Close()
	if err = consumer.AssignTopic(s.ctx, "failed", pulsemq.StartEarliest()); err == nil {
		_, err = consumer.Poll(s.ctx)
	}
	return processtest.Want(errors.Is(err, pulsemq.ErrNotAllowed), "reading the dead letters returned %v, want a denial", err)
}

// failJob adds a dead letter to the topic failed, which then has a total of count.
func (s secured) failJob(count int) {
	s.produce("jobs", 0, "dead")
	s.work(1, byName)
	processtest.Eventually(s.t, func() error {
		got := len(s.records("failed"))
		return processtest.Want(got == count, "got %d dead letters, want %d", got, count)
	})
}

// mirrorWithoutRounds sets up the standby, and returns a mirror that knows its topics but does nothing yet.
func mirrorWithoutRounds(source, destination secured) *testMirror {
	first := usersMirror(source, destination, "ops", Options{}).run(source.ctx)
	awaitUsers(source, destination)
	first.awaitCheckpoint()
	first.stop()
	m := usersMirror(source, destination, "ops", Options{})
	m.mode = modeRun
	must(source.t, m.findTopics(source.ctx))
	source.t.Cleanup(m.goroutines.Wait)
	return m
}

func routeTopic(source secured) {
	source.fixture.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyDeadLetter: "failed"}})
}

func routeAndEnd(source secured) {
	routeTopic(source)
	source.fixture.alter("jobs", pulsemq.TopicChange{Unset: []string{keyDeadLetter}})
}

func routeUnusedGroup(source secured) {
	must(source.t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{keyDeadLetter: "failed"}}))
}

func routeGroup(source secured) {
	source.produce("jobs", 0, "done")
	source.work(1, byName)
	routeUnusedGroup(source)
}

// The rounds don't run, as if they were stalled or far from their next check of all topics.
func TestADeadLetterArrivesAfterItsInheritedDeny(t *testing.T) {
	for name, route := range map[string]func(secured){"topic": routeTopic, "group": routeGroup} {
		for _, users := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, Users=%v", name, users), func(t *testing.T) {
				source, destination := startWithDeniedReader(t)
				m := mirrorWithoutRounds(source, destination)
				m.options.Users = users
				m.assign(t.Context())
				route(source)
				source.failJob(1)
				awaitCopy(source.fixture, destination.fixture, "failed", 1)
				must(t, destination.checkDenied())
			})
		}
	}
}

func TestAnInheritedDenyIsCopiedWithoutNewDeadLetters(t *testing.T) {
	for name, route := range map[string]func(secured){"topic": routeTopic, "group": routeGroup, "unused group": routeUnusedGroup,
		"former route": routeAndEnd} {
		t.Run(name, func(t *testing.T) {
			source, destination := startWithDeniedReader(t)
			source.produce("failed", 0, "secret")
			m := mirrorWithoutRounds(source, destination)
			m.goroutines.Go(func() { m.followRoutes(t.Context()) })
			route(source)
			must(t, source.checkDenied())
			processtest.Eventually(t, destination.checkDenied)
			destination.force()
			must(t, destination.checkDenied())
		})
	}
}

func TestADenyThatTheStandbyCannotInheritHoldsBackTheDeadLetters(t *testing.T) {
	for name, c := range map[string]struct {
		route   func(secured)
		options Options
	}{
		"excluded topic":          {routeTopic, Options{Topics: Select(nil, []string{"jobs"})}},
		"excluded group":          {routeGroup, Options{Groups: Select(nil, []string{"workers"})}},
		"group of excluded topic": {routeGroup, Options{Topics: Select(nil, []string{"jobs"})}},
		"own setting":             {routeTopic, Options{Config: map[string]string{keyDeadLetter: ""}}},
	} {
		t.Run(name, func(t *testing.T) {
			const problem = "user:app can read"
			source, destination := startWithDeniedReader(t)
			c.route(source)
			source.failJob(1)
			critical := func(want ...string) {
				t.Helper()
				found, err := usersMirror(source, destination, "ops", c.options).Check(source.ctx)
				must(t, err)
				// The groups' offsets wait for the dead letters.
				found = slices.DeleteFunc(found, func(d Difference) bool { return d.Severity == Warning || d.Kind == "group" })
				wantDifferences(t, found, want...)
			}
			m := usersMirror(source, destination, "ops", c.options).run(source.ctx)
			awaitUsers(source, destination)
			m.awaitLogged(problem)
			destination.awaitSetting("failed", keyProblem, problem) // for mirror status and the alert
			critical("critical topic [failed] " + problem)
			if got := destination.records("failed"); len(got) > 0 {
				t.Fatalf("the standby has the dead letters %v, want none", got)
			}

			source.denyReading("failed")
			awaitUsers(source, destination)
			awaitCopy(source.fixture, destination.fixture, "failed", 1)
			must(t, destination.checkDenied())
			m.awaitCheckpoint()
			destination.awaitSetting("failed", keyProblem, "")
			critical()
		})
	}
}

// The source rejects every request about the group, so its route can never be copied.
func TestAHiddenGroupDoesNotHoldBackATopicWithItsOwnDeny(t *testing.T) {
	source, destination := startWithDeniedReader(t)
	routeGroup(source)
	source.failJob(1)
	source.denyReading("failed")
	source.addUser("mirror")
	for _, grant := range []pulsemq.Grant{
		{Right: proto.RightSecure, Resource: proto.ResourceCluster},
		{Right: proto.RightConsume, Resource: proto.ResourceTopic, Prefix: true},
	} {
		source.alter(pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:mirror", Grant: &grant})
	}
	usersMirror(source, destination, "mirror", Options{}).run(source.ctx)
	awaitUsers(source, destination)
	awaitCopy(source.fixture, destination.fixture, "failed", 1)
}

func TestRoutesAreAlsoReadWithoutTheExport(t *testing.T) {
	source, destination := startWithDeniedReader(t)
	routeTopic(source)
	routeGroup(source)
	m := usersMirror(source, destination, "ops", Options{})
	version, err := m.readVersion(source.ctx, sourceVersion{})
	must(t, err)
	exported, err := m.readRoutes(source.ctx, version.broker)
	must(t, err)
	described, err := m.describeRoutes(source.ctx, &Options{})
	if must(t, err); len(exported.Topics) != 1 || len(exported.Groups) != 1 ||
		!maps.Equal(described.Topics, exported.Topics) || !maps.Equal(described.Groups, exported.Groups) {
		t.Errorf("got the routes %v and %v, want the same topic and group in both", exported, described)
	}
}
