package outage

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// The tests in this file have no consumers, because a consumer's failed read would move the leadership.

// leaderJob is work for which only a partition's leader reads its log.
type leaderJob struct {
	name   string
	tiered bool
	// prepare stores a backlog while the job can't run, and returns a function that lets it run.
	prepare func(*leaderScene) (release func())
	pending func(*leaderScene) string // "" once the job is done
}

var leaderJobs = []leaderJob{
	{name: "catch-up", pending: (*leaderScene).Settled, prepare: (*leaderScene).leaveFollowerBehind},
	{name: "copy", pending: (*leaderScene).Settled, prepare: func(s *leaderScene) func() {
		release := s.leaveFollowerBehind()
		sendBacklog(s.Cluster, s.topic)
		s.TrimTo(s.topic.Partitions[0], 4*backlogBatches) // the first backlog
		return release
	}},
	{name: "upload", tiered: true, pending: (*leaderScene).notOffloaded, prepare: func(s *leaderScene) func() {
		s.Bucket.Reject = func(core.BucketOpKind) error { return core.ErrBucketDenied }
		sendBacklog(s.Cluster, s.topic)
		return func() { s.Bucket.Reject = nil }
	}},
}

// leaderScene is a cluster of three nodes with one partition.
type leaderScene struct {
	*scene
	topic *client.Topic
	job   leaderJob
	first core.TopicPartition // when the fault began
}

// withLeaderScenes runs a test for each job, with a fault of one kind. The test must call release once it has
// injected the fault.
func withLeaderScenes(t *testing.T, kind core.DiskOpKind, test func(s *leaderScene, release func())) {
	if testing.Short() {
		t.Skip("make test-long runs it")
	}
	for _, job := range leaderJobs {
		f := topicFaults(kind)[0]
		t.Run(f.name+","+job.name, func(t *testing.T) {
			s := &leaderScene{scene: newScene(outage{fault: f, nodes: 3}), job: job}
			s.runPhases(t, func() { test(s, s.prepareJob()) })
		})
	}
}

func (s *leaderScene) prepareJob() (release func()) {
	s.OwnTiering, s.Plan.DiskFaults = true, true
	s.StartNodes()
	s.Await(world.HealTime, s.AllServe)
	s.topic = s.NewTopic()
	s.topic.Factor = 3
	s.topic.Resize(1)
	if s.topic.Tiered = s.job.tiered; s.job.tiered {
		s.topic.Set("remote.storage.enable", true)
		s.topic.Set("local.retention.bytes", 0)
	}
	s.CreateAll(s.topic)
	s.Sleep(5e9) // all nodes become voters of the metadata
	release = s.job.prepare(s)
	s.Sleep(10e9)
	s.emptyCaches()
	s.first = s.partition()
	return release
}

// emptyCaches restarts the nodes that are running.
func (s *leaderScene) emptyCaches() {
	running := s.running()
	s.ShutDown()
	for _, n := range running {
		n.KeptDown = false
	}
	s.Await(world.HealTime, s.AllServe)
	s.Sleep(10e9)
}

func (s *leaderScene) running() []*world.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *world.Node) bool { return n.KeptDown })
}

func (s *leaderScene) partition() core.TopicPartition {
	return s.NewestView().TopicByName(s.topic.Name).Partitions[0]
}

func (s *leaderScene) leader() *world.Node { return s.Nodes[s.partition().Leader-1] }

func (s *leaderScene) leaveFollowerBehind() (release func()) {
	n := s.Nodes[int(s.leader().ID)%len(s.Nodes)]
	n.KeptDown = true
	n.Stop()
	s.Sleep(5e9)
	sendBacklog(s.Cluster, s.topic)
	return func() { n.KeptDown = false }
}

func (s *leaderScene) notOffloaded() string {
	if s.leader().State != world.NodeUp {
		return "the leader is down"
	}
	if log := s.leader().Step.Parts(s.first.ID).Log; log == nil || log.LocalStart() == 0 {
		return "the backlog is not offloaded"
	}
	return ""
}

// failReads makes all reads of the topics' files fail on a node, and returns the rule.
func (s *leaderScene) failReads(n *world.Node) *mem.Fault {
	rule := &mem.Fault{Kind: s.disk, Path: s.path, Err: s.err, Count: -1}
	n.Files.Inject(rule)
	return rule
}

func (s *leaderScene) awaitHit(rule *mem.Fault) {
	s.Await(120e9, func() string {
		if rule.Hits() == 0 {
			return "the job has read nothing from the leader's disk"
		}
		return ""
	})
}

// awaitJob waits for the job, and checks that no message is lost.
func (s *leaderScene) awaitJob(limit int64) {
	s.Await(limit, func() string { return cmp.Or(s.AllServe(), s.job.pending(s)) })
	for _, n := range s.Nodes {
		n.Files.ClearFaults()
	}
	s.AuditLogs()
}

func (s *leaderScene) leaderChanges() int {
	return int(s.partition().LeaderEpoch - s.first.LeaderEpoch)
}

func TestALeaderThatCannotReadHandsOverItsJobs(t *testing.T) {
	for _, kind := range []core.DiskOpKind{core.DiskRead, core.DiskOpen} {
		withLeaderScenes(t, kind, func(s *leaderScene, release func()) {
			rule := s.failReads(s.leader())
			release()
			s.awaitHit(rule)
			s.awaitJob(2 * resumeTime)
		})
	}
}

func TestBriefReadErrorsMoveNoLeader(t *testing.T) {
	withLeaderScenes(t, core.DiskRead, func(s *leaderScene, release func()) {
		rule := s.failReads(s.leader())
		release()
		s.awaitHit(rule)
		s.Sleep(5e9)
		s.leader().Files.ClearFaults()
		if s.awaitJob(2 * resumeTime); s.leaderChanges() > 0 {
			s.Fail("the leader has changed %d times", s.leaderChanges())
		}
	})
}

func TestLeadershipSettlesIfNoReplicaCanRead(t *testing.T) {
	withLeaderScenes(t, core.DiskRead, func(s *leaderScene, release func()) {
		running := s.running()
		for _, n := range running {
			s.failReads(n)
		}
		release()
		// Each node waits for 10, 20, 40, 80 and 160 seconds.
		if s.Sleep(int64(long)); s.leaderChanges() < len(running) || s.leaderChanges() > 5*len(running) {
			s.Fail("the leader has changed %d times in %v", s.leaderChanges(), long)
		}
		// One healthy replica is enough, even if it has given up the leadership before.
		running[(slices.Index(running, s.leader())+len(running)-1)%len(running)].Files.ClearFaults()
		s.awaitJob(int64(long + time.Minute))
	})
}

// No read succeeds between the two errors, because the follower is down.
func TestBriefReadErrorsFarApartMoveNoLeader(t *testing.T) {
	withLeaderScenes(t, core.DiskRead, func(s *leaderScene, release func()) {
		behind := slices.IndexFunc(s.Nodes, func(n *world.Node) bool { return n.KeptDown })
		if behind < 0 { // the job needs no follower
			return
		}
		leader, follower := s.leader(), s.Nodes[behind]
		rule := s.failReads(leader)
		release()
		s.awaitHit(rule)
		follower.KeptDown = true
		follower.Kill()
		s.Sleep(4e9)
		leader.Files.ClearFaults()
		s.Sleep(60e9)

		rule = s.failReads(leader)
		release()
		s.awaitHit(rule)
		leader.Files.ClearFaults()
		if s.awaitJob(2 * resumeTime); s.leaderChanges() > 0 {
			s.Fail("the leader has changed %d times", s.leaderChanges())
		}
	})
}
