package schedule_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

type viewWithPolicy struct {
	core.View
	policy *access.Policy
}

func (v viewWithPolicy) Access() *access.Policy { return v.policy }

var appUser = access.Entry{Name: "user:app",
	Grants: []access.Grant{{Right: proto.RightProduce, Resource: proto.ResourceTopic, Name: "t"}}}

func (n *node) setUsers(users ...access.Entry) {
	policy, err := access.NewPolicy(users)
	if err != nil {
		n.T.Fatal(err)
	}
	n.Owner(n.id).Ports.View = func() core.View { return viewWithPolicy{n.View, policy} }
}

// newNodeWithAppSchedule returns a node on which appUser has set a schedule that runs every second.
func newNodeWithAppSchedule(t *testing.T, stop bool) *node {
	n := newNode(t, 1<<20, 1)
	n.Owner(n.id).Options.StopSchedules = stop
	n.setUsers(appUser)
	n.pass(1500*time.Millisecond - time.Duration(n.Clock.Wall)%time.Second)
	n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "tick", Cron: "* * * * * *",
		CatchUp: proto.CatchUpAll, Creator: access.Empty.Creator(&access.Identity{Name: appUser.Name})}}))
	n.wantRunsAfterASecond(1)
	return n
}

func (n *node) wantRunsAfterASecond(want int) {
	n.T.Helper()
	n.pass(time.Second)
	if got := len(n.delivered()); got != want {
		n.T.Fatalf("the schedule has run %d times, want %d", got, want)
	}
}

func TestAScheduleSkipsRunsWhileItsCreatorHasNoAccess(t *testing.T) {
	for name, users := range map[string][]access.Entry{
		"revoked":  {{Name: appUser.Name}},
		"disabled": {{Name: appUser.Name, Grants: appUser.Grants, Disabled: true}},
		"deleted":  nil,
	} {
		t.Run(name, func(t *testing.T) {
			n := newNodeWithAppSchedule(t, true)
			n.setUsers(users...)
			n.wantRunsAfterASecond(1)
			n.wantRunsAfterASecond(1)
			n.setUsers(appUser)
			n.wantRunsAfterASecond(2)
		})
	}
}

func TestAMirroredScheduleRunsUnlessThisClusterRestrictsItsCreator(t *testing.T) {
	n := newNodeWithAppSchedule(t, true)
	n.setUsers()
	n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "tick", Cron: "* * * * * *",
		CatchUp: proto.CatchUpAll, Creator: access.ForeignCreator(access.Empty.Creator(&access.Identity{Name: appUser.Name}))}}))
	n.wantRunsAfterASecond(2)
	n.setUsers(access.Entry{Name: appUser.Name, Grants: appUser.Grants, Disabled: true})
	n.wantRunsAfterASecond(2)
}

func TestAScheduleOutlivesItsCreatorIfTheCheckIsOff(t *testing.T) {
	n := newNodeWithAppSchedule(t, false)
	n.setUsers()
	n.wantRunsAfterASecond(2)
}

func TestARunWaitsForACheckOfItsCreatorsLatestPermissions(t *testing.T) {
	for _, c := range []struct {
		before, after []access.Entry
		runs          int
	}{{before: []access.Entry{appUser}, runs: 1}, {after: []access.Entry{appUser}, runs: 4}} {
		n := newNodeWithAppSchedule(t, true)
		workers := n.Workers[n.Owner(n.id).Options.Shard]
		workers.Held = true
		n.setUsers(c.before...)
		n.pass(time.Second)
		n.setUsers(c.after...)
		n.pass(time.Second)
		workers.Held = false
		n.wantRunsAfterASecond(c.runs)
	}
}

func TestAnImportKeepsTheMarkOnlyForACreatorThatIsUnknownHere(t *testing.T) {
	creator := access.Empty.Creator(&access.Identity{Name: appUser.Name})
	for want, users := range map[string][]access.Entry{creator: {appUser}, access.ForeignCreator(creator): nil} {
		n := newNode(t, 4<<10, 1)
		n.must(n.command(&proto.AlterScheduleRequest{Schedule: proto.RecurringSchedule{Name: "report", Cron: "@daily", TimeZone: "UTC"}}))
		schedules := n.summary().Schedules
		schedules[0].Creator = access.ForeignCreator(creator)
		n.mirrorOf(core.TopicID{9})
		n.setUsers(users...)
		n.must(n.command(&proto.ImportScheduledRequest{SourceID: sourceID, Schedules: schedules}))
		if got := n.summary().Schedules[0].Creator; got != want {
			t.Errorf("with the users %v, the creator is %q, want %q", users, got, want)
		}
		n.setUsers()
		n.must(n.command(&proto.ImportScheduledRequest{SourceID: sourceID, Schedules: schedules}))
		if got := n.summary().Schedules[0].Creator; got != want {
			t.Errorf("after the deletion of the users %v, the creator is %q, want %q", users, got, want)
		}
	}
}

func TestAScheduleThatIsStoppedAtTheSourceStaysStopped(t *testing.T) {
	for name, c := range map[string]struct {
		atSource, atStandby []access.Entry
		runs                bool
	}{
		"running":                    {atSource: []access.Entry{appUser}, runs: true},
		"deleted":                    {},
		"revoked":                    {atSource: []access.Entry{{Name: appUser.Name}}},
		"deleted only at the source": {atStandby: []access.Entry{appUser}},
	} {
		t.Run(name, func(t *testing.T) {
			source := newNodeWithAppSchedule(t, true)
			source.setUsers(c.atSource...)
			schedules := source.summary().Schedules
			schedules[0].Creator = access.ForeignCreator(schedules[0].Creator)

			n := newNode(t, 1<<20, 1)
			n.Owner(n.id).Options.StopSchedules = true
			n.mirrorOf(core.TopicID{9})
			n.setUsers(c.atStandby...)
			n.must(n.command(&proto.ImportScheduledRequest{SourceID: sourceID, Schedules: schedules}))
			n.setMirror("false")
			n.pass(5 * time.Second)
			if runs := len(n.delivered()); runs > 0 != c.runs {
				t.Errorf("after the promotion, the schedule has run %d times", runs)
			}
		})
	}
}
