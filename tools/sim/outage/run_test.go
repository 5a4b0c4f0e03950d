package outage

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	// resumeTime is how soon work must resume after a fault has ended.
	resumeTime = 30e9
	// restartDelay is how long a supervisor waits before it restarts a broker that has exited.
	restartDelay = 5e9
)

// scene is one run of a case.
type scene struct {
	*client.Cluster
	outage
	work   *workload
	alerts *alerts

	rule       *mem.Fault // nil unless the disks are failing
	bucketHits int
	explained  bool // a node has logged the fault's error, or has exited
}

func newScene(o outage) *scene {
	return &scene{Cluster: client.NewCluster(world.New(*seed, o.nodes)), outage: o}
}

func (o outage) run(t *testing.T) {
	s := newScene(o)
	phases := []func(){s.prepare, s.beginFault, s.endureFault, s.endFault, s.checkRecovery}
	if o.lasts == long {
		phases = append(phases, s.interruptJobs, s.endFault, s.checkRecovery)
	}
	s.play(t, phases...)
}

// play runs the phases, and then audits the workload.
func (s *scene) play(t *testing.T, phases ...func()) {
	s.runPhases(t, append(phases, func() { s.work.finish() })...)
	t.Logf("alerts: %v", s.alerts.raised)
}

func (s *scene) runPhases(t *testing.T, phases ...func()) {
	defer s.AbandonProcesses()
	defer s.ReplaceEntropy()()
	s.configure()
	for _, phase := range phases {
		if phase(); s.Failed != nil {
			t.Fatalf("with -seed %d, at %v: %v", *seed, time.Duration(s.Clock.Elapsed), s.Failed)
		}
	}
}

// configure makes background work frequent. All backoffs keep their defaults.
func (s *scene) configure() {
	p := &s.Plan
	s.Trace.Loud = *trace
	p.Light, p.LongOutage, p.ClockWrong, p.DiskFaults, p.FullDisk = true, true, false, false, false
	p.CacheBytes, p.SegmentBytes, p.ScheduleBytes = 32<<10, 1<<20, 32<<10
	s.AddBucket(world.Unwatched{})
	s.OnShard = append(s.OnShard, func(o *port.Options) {
		o.Rules.GroupsPartitions = 1
		o.Remote.ObjectAge, o.Remote.RestorePointInterval = 5*time.Second, 10*time.Second
		o.Remote.SweepInterval = 10 * time.Second
	})
	s.OnStart = append(s.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Config.Storage.SegmentTime, n.Config.Storage.RetentionInterval = 20*time.Second, time.Second
		n.DownUntil = s.Clock.Elapsed + restartDelay
		s.applyRule(n)
	})
	s.OnExit = append(s.OnExit, func(how world.Exit) { s.explained = s.explained || how != world.ExitClean })
	s.OnLog = append(s.OnLog, func(_ *world.Node, r slog.Record) {
		for a := range r.Attrs {
			s.explained = s.explained || strings.Contains(a.Value.String(), s.err.Error())
		}
	})
	s.Heal() // no random faults
}

func (s *scene) applyRule(n *world.Node) {
	if n.Files.ClearFaults(); s.rule != nil {
		n.Files.Inject(s.rule)
	}
}

// prepare stores a backlog, restarts all nodes so that their caches are cold, and starts the clients.
func (s *scene) prepare() {
	s.StartNodes()
	s.Await(world.HealTime, s.AllServe)
	s.work = newWorkload(s.Cluster)
	s.restart()
	s.alerts = watchAlerts(s.World)
	s.work.start()
}

func (s *scene) restart() {
	s.ShutDown()
	for _, n := range s.Nodes {
		n.KeptDown = false
	}
	s.Await(world.HealTime, s.AllServe)
}

// cutPower makes all nodes start while the fault lasts.
func (s *scene) cutPower() {
	for _, n := range s.Nodes {
		n.PowerCut()
	}
	s.Sleep(2 * restartDelay)
}

// beginFault returns when the first operation has failed.
func (s *scene) beginFault() {
	if s.disk != 0 {
		s.Plan.DiskFaults = true
		s.rule = &mem.Fault{Kind: s.disk, Path: s.path, Err: s.err, Count: -1}
	}
	for _, n := range s.Nodes {
		s.applyRule(n)
	}
	s.Bucket.Reject = func(kind core.BucketOpKind) error {
		if kind != s.bucket {
			return nil
		}
		s.bucketHits++
		return s.err
	}
	s.Await(120e9, func() string {
		if s.bucketHits > 0 || s.rule != nil && s.rule.Hits() > 0 {
			return ""
		}
		return "no operation has failed; make the workload use this kind"
	})
}

// endureFault requires the brokers to say what is wrong, if work stops.
func (s *scene) endureFault() {
	s.Sleep(int64(s.lasts) * 9 / 10)
	stuck := s.work.expectProgress()
	s.Sleep(int64(s.lasts) / 10)
	if s.lasts == brief || stuck() == "" {
		return
	}
	want := []string{"DiskFailing", "DiskUnreadable", "NodeDown"}
	if s.disk == 0 {
		want = []string{"BucketUnavailable", "RemoteReadsFailing", "RestorePointLate"}
	}
	if !s.alerts.firesAny(want) {
		s.Fail("%s, but none of %v is firing; these have fired: %v", stuck(), want, s.alerts.raised)
	}
	if !s.explained {
		s.Fail("%s, but no node has logged %q", stuck(), s.err)
	}
}

// interruptJobs repeats the fault while workers are running jobs, for longer than all of a job's attempts take.
func (s *scene) interruptJobs() {
	s.beginFault()
	s.Sleep(60e9)
}

func (s *scene) endFault() {
	s.Note("the fault ends")
	s.rule, s.Bucket.Reject, s.bucketHits = nil, nil, 0
	for _, n := range s.Nodes {
		s.applyRule(n)
	}
}

func (s *scene) checkRecovery() {
	deadline, stuck := s.Clock.Elapsed+resumeTime, s.work.expectProgress()
	s.Await(resumeTime, func() string { return cmp.Or(s.AllServe(), stuck()) })
	s.Until(deadline, nil)
	if lasting := s.alerts.lasting(); len(lasting) > 0 {
		s.Fail("these alerts don't clear: %v", lasting)
	}
}
