package operate

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// tiered returns the topic t with one healthy partition for each change.
func tiered(changes ...func(*pulsemq.RemotePartition)) []pulsemq.RemoteTopic {
	t := pulsemq.RemoteTopic{Name: "t", Enabled: true}
	for i, change := range changes {
		p := pulsemq.RemotePartition{Leader: 1, RemotePartition: proto.RemotePartition{Partition: uint32(i),
			Mode: report.RemoteActive, BucketUsable: true, Uploading: true, Index: 10, RestorePointIndex: 10,
			RestorePointIntervalMs: 1000}}
		change(&p)
		t.Partitions = append(t.Partitions, p)
	}
	return []pulsemq.RemoteTopic{t}
}

func healthy(*pulsemq.RemotePartition) {}

func noLeader(p *pulsemq.RemotePartition) {
	*p = pulsemq.RemotePartition{Err: pulsemq.ErrPartitionUnavailable.Errorf("no leader")}
}

func at(index, point uint64) func(*pulsemq.RemotePartition) {
	return func(p *pulsemq.RemotePartition) { p.Index, p.RestorePointIndex = index, point }
}

func TestRemoteStatusShowsATopicsWorstPartition(t *testing.T) {
	for _, c := range []struct {
		state, problem string
		change         func(*pulsemq.RemotePartition)
	}{
		{RemoteOK, "", func(p *pulsemq.RemotePartition) { p.UnprotectedMs = 3000 }},
		{RemoteStarting, "", at(10, 0)},
		{RemoteOK, "", at(0, 0)},
		{RemoteFailing, "partition 1 cannot use the bucket: denied", func(p *pulsemq.RemotePartition) { p.LastError = "denied" }},
		{RemoteFailing, "led by node 1, which cannot", func(p *pulsemq.RemotePartition) { p.BucketUsable = false }},
		{RemoteOverdue, `for 3 s: the open transaction "x" blocks it`, func(p *pulsemq.RemotePartition) {
			p.UnprotectedMs, p.BlockingTransaction = 3001, "x"
		}},
		{RemoteUnavailable, "no leader", noLeader},
		{RemoteMissing, "2 missing or corrupt objects in the bucket, starting with k", func(p *pulsemq.RemotePartition) {
			p.MissingObjects, p.MissingKey = 2, "k"
		}},
		{RemoteFenced, "remote resume t`", func(p *pulsemq.RemotePartition) { p.FencedBy = "k" }},
		{RemoteFenced, "The cluster is fenced", func(p *pulsemq.RemotePartition) { p.Mode = report.RemoteFenced }},
	} {
		s := remoteStatusOf(nil, tiered(healthy, c.change, healthy), false)
		if s.Topics[0].State != c.state || len(s.Problems) != min(len(c.problem), 1) ||
			!strings.Contains(strings.Join(s.Problems, ""), c.problem) {
			t.Errorf("got %q with %q, want %q with %q", s.Topics[0].State, s.Problems, c.state, c.problem)
		}
	}
}

func TestANodesProblemIsNotRepeatedForEveryTopic(t *testing.T) {
	blind := func(p *pulsemq.RemotePartition) { p.BucketUsable = false }
	s := remoteStatusOf([]report.Remote{{Node: 1, Problem: "timeout"}}, tiered(blind, blind), true)
	if want := []string{"Node 1 cannot use the bucket: timeout"}; !slices.Equal(s.Problems, want) {
		t.Errorf("got %q, want %q", s.Problems, want)
	}
}

func TestANodeThatIsStillCheckingTheBucketIsNotAProblem(t *testing.T) {
	checking := func(p *pulsemq.RemotePartition) { p.BucketUsable, p.RestorePointIndex = false, 0 }
	s := remoteStatusOf([]report.Remote{{Node: 1, Mode: report.RemoteActive}}, tiered(checking), true)
	if len(s.Problems) > 0 || s.Topics[0].State != RemoteStarting {
		t.Errorf("got %q with %q, want starting without a problem", s.Topics[0].State, s.Problems)
	}
}

func TestFlushWaitsForTheIndexThatItFirstSaw(t *testing.T) {
	for name, steps := range map[string][]func(*pulsemq.RemotePartition){
		"producers continue":            {at(20, 10), at(30, 19), at(40, 20)},
		"the log is empty":              {at(0, 0)},
		"the leader changes":            {at(20, 10), noLeader, at(21, 0), at(21, 21)},
		"the new leader's log is short": {at(20, 10), at(18, 0), at(18, 18)},
		"there is no leader at first":   {noLeader, at(20, 10), at(30, 20)},
		"the bucket is gone":            {func(p *pulsemq.RemotePartition) { p.BucketUsable = false }, healthy},
		"the mode is not active yet": {func(p *pulsemq.RemotePartition) {
			p.Mode, p.Uploading, p.Index, p.RestorePointIndex = report.RemoteUnused, false, 0, 0
		}, at(20, 10), at(20, 20)},
	} {
		var f RemoteFlush
		for i, step := range steps {
			progress, err := f.check(tiered(healthy, step))
			f.checkNodes(&progress, []report.Remote{{Controller: true}})
			if last := i == len(steps)-1; err != nil || progress.Done != last {
				t.Errorf("%s: step %d returns %+v and %v, want done only at the last step", name, i, progress, err)
			}
		}
	}
}

func TestFlushWaitsForTheMetadata(t *testing.T) {
	var f RemoteFlush
	for i, node := range []report.Remote{
		{Epoch: 5, UploadedEpoch: 5}, // the controller did not respond
		{Controller: true, Epoch: 7, UploadedEpoch: 5, Pending: true},
		{Controller: true, Epoch: 9, UploadedEpoch: 6, Pending: true},
		{Controller: true, Epoch: 9, UploadedEpoch: 7, Pending: true},
	} {
		progress := RemoteProgress{Partitions: 1}
		if f.checkNodes(&progress, []report.Remote{node}); progress.Done != (i == 3) {
			t.Errorf("step %d returns %+v, want done only at the last step", i, progress)
		}
	}
}

func TestFlushDoesNotTrustADeposedOrBlindController(t *testing.T) {
	deposed := report.Remote{Controller: true, Epoch: 6, UploadedEpoch: 5}
	for name, nodes := range map[string][]report.Remote{
		"the caller may not see it":      nil,
		"its successor has not uploaded": {deposed, {Controller: true, Epoch: 9, UploadedEpoch: 5, Pending: true}},
		"its successor did not respond":  {deposed, {Epoch: 9, UploadedEpoch: 5, Pending: true}},
		"its snapshot is gone":           {{Controller: true, Epoch: 6, UploadedEpoch: 5, Problem: "no snapshot"}},
	} {
		progress := RemoteProgress{Partitions: 1}
		if new(RemoteFlush).checkNodes(&progress, nodes); progress.Done {
			t.Errorf("%s: the flush is done", name)
		}
	}
}

// The metadata can change between the responses of two nodes.
func TestFlushWaitsForAControllerThatRespondedBeforeAChange(t *testing.T) {
	progress := RemoteProgress{Partitions: 1}
	new(RemoteFlush).checkNodes(&progress, []report.Remote{{Controller: true, Epoch: 6, UploadedEpoch: 6}, {Epoch: 7}})
	if progress.Done || progress.Trouble {
		t.Errorf("got %+v, want it to wait without an error", progress)
	}
}

func TestFlushWaitsUntilTheGroupsTopicUploads(t *testing.T) {
	groups := tiered(func(p *pulsemq.RemotePartition) { p.Mode, p.Uploading = report.RemoteUnused, false })
	groups[0].Name, groups[0].Enabled = core.GroupsTopic, false
	if progress, err := new(RemoteFlush).check(append(tiered(healthy), groups...)); err != nil || progress.Pending != 1 {
		t.Errorf("got %+v and %v, want one pending partition", progress, err)
	}
}

func TestFlushWaitsForAGroupsTopicThatNoNodeLists(t *testing.T) {
	for name, leader := range map[string]func(*pulsemq.RemotePartition){"down": noLeader, "just started": healthy} {
		topics, err := withGroupsTopic(t.Context(), tiered(healthy),
			func(_ context.Context, topic string, _ ...uint32) ([]pulsemq.RemoteTopic, error) {
				return []pulsemq.RemoteTopic{{Name: topic, Partitions: tiered(leader)[0].Partitions}}, nil
			})
		var f RemoteFlush
		if progress, _ := f.check(topics); err != nil || progress.Pending != 1 || f.asked {
			t.Errorf("its leader is %s: got %+v and %v, want one pending partition that is asked again", name, progress, err)
		}
	}
}

func TestAWarningListsOnlyTheFirstTopics(t *testing.T) {
	if got := someTopics(slices.Repeat([]string{"t"}, 10_000)); got != "t, t, t, t, t, t, t, t, t, t and 9990 more" {
		t.Errorf("got %.100q", got)
	}
}

func TestVerificationAsksAgainAfterARestartInTheSameEpoch(t *testing.T) {
	var v RemoteVerification
	for i, verifying := range []bool{true, false} {
		progress, err := v.check(tiered(func(p *pulsemq.RemotePartition) { p.Verifying, p.VerifiedMs = verifying, -1 }))
		if err != nil || progress.Done || v.asked != verifying {
			t.Errorf("step %d returns %+v and %v with asked = %v", i, progress, err, v.asked)
		}
	}
}

func TestResumeDoesNotReportUnknownStateAsUnfenced(t *testing.T) {
	s := remoteStatusOf([]report.Remote{{Mode: report.RemoteActive}}, tiered(noLeader, healthy), true)
	for topic, want := range map[string]string{"t": "topic t partition 0", "": "no controller"} {
		if _, err := s.resumePlan(topic); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("resuming %q returns %v, want an error with %q", topic, err, want)
		}
	}
}

func TestVerificationAsksANewLeaderAgain(t *testing.T) {
	var v RemoteVerification
	for i, c := range []struct {
		epoch                  int32
		verifying, asked, done bool
	}{{1, true, true, false}, {2, false, false, false}, {2, true, true, false}, {2, false, true, true}} {
		progress, err := v.check(tiered(func(p *pulsemq.RemotePartition) {
			p.LeaderEpoch, p.Verifying, p.VerifiedMs = c.epoch, c.verifying, 1
		}))
		if err != nil || progress.Done != c.done || v.asked != c.asked {
			t.Errorf("step %d returns %+v and %v with asked = %v, want %+v", i, progress, err, v.asked, c)
		}
	}
	if _, err := v.check(tiered(func(p *pulsemq.RemotePartition) { p.LeaderEpoch, p.VerifyError = 2, "timeout" })); err == nil {
		t.Error("a verification that could not finish counts as a success")
	}
}

func TestResumeNeverWidensItsScope(t *testing.T) {
	controller := []report.Remote{{Controller: true, Mode: report.RemoteActive}}
	s := remoteStatusOf(controller, tiered(healthy, func(p *pulsemq.RemotePartition) { p.FencedBy = "k" }), true)
	if r, err := s.resumePlan("t"); err != nil || len(r.Fences) != 1 || *r.Fences[0].Partition != 1 || r.Warning == "" {
		t.Errorf("got %+v and %v, want partition 1 with a warning", r, err)
	}
	if _, err := s.resumePlan(""); err == nil {
		t.Error("resuming the cluster does not point to the fenced topic")
	}
	s.Mode = report.RemoteFenced
	if _, err := s.resumePlan("t"); err == nil {
		t.Error("resuming a topic is allowed while the cluster is fenced")
	}
}
