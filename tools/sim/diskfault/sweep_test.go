package diskfault

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

var (
	all     = flag.Bool("all", false, "run all cases instead of a sample")
	part    = flag.String("part", "1/1", "run only one of several equal parts of the cases, such as 2/4")
	oneCase = flag.String("case", "", "run only one case (burst:17), one pattern (burst), or the run without a fault (none)")
	seed    = flag.Uint64("seed", 1, "the seed of the simulation and of the sample")
	trace   = flag.Bool("trace", false, "print every event, and the nodes' logs")
)

// TestMain trades memory for time. Every run allocates whole brokers, so the default pace would collect all the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(320 << 20)
	os.Exit(m.Run())
}

// scene makes the broker run one kind of background job or recovery.
type scene struct {
	name           string
	sizes          []int // the numbers of nodes
	shards         int   // 0 means 1
	bucket         bool
	corrupts       bool // it damages files on purpose
	noMisreads     bool // it has an exception to S22: wrong bytes during recovery, or next to real corruption
	listsMeta      bool // its cases include startup's reads of meta/, which are the same in most scenes
	configure      func(*core.Config)
	configureShard func(*port.Options)

	// prepare runs once, without faults. It begins with empty nodes that serve. Nodes that it leaves running are
	// then shut down.
	prepare func(*run)
	// play begins with the disks that prepare has left, and all nodes down. It calls watch, and returns when the
	// broker has finished the work.
	play func(*run)
}

var (
	anySize = []int{1, 3}
	single  = []int{1}
	cluster = []int{3}
)

// stagedScene is a scene with a number of nodes.
type stagedScene struct {
	*scene
	nodes int

	rehearsed  sync.Once
	err        error
	prepared   *snapshot
	operations []listedOperation
	jobs       map[string]bool
}

var stagedScenes = sync.OnceValue(func() (list []*stagedScene) {
	for _, s := range slices.Concat(storageScenes, compactionScenes, startupScenes, corruptionScenes, queueScenes,
		replicationScenes, tieringScenes) {
		for _, nodes := range s.sizes {
			list = append(list, &stagedScene{scene: s, nodes: nodes})
		}
	}
	return list
})

func (s *stagedScene) String() string { return fmt.Sprintf("%s,nodes=%d", s.name, s.nodes) }

// rehearse prepares the scene, and plays it without a fault to list its operations and jobs.
func (s *stagedScene) rehearse(t *testing.T) {
	s.rehearsed.Do(func() {
		r := newRun(s)
		r.Trace.Loud = *trace && *oneCase == "none"
		if s.err = r.execute(func() {
			if s.prepare != nil {
				r.start()
				s.prepare(r)
				r.stop(r.Nodes...)
			}
			if len(r.complaints) > 0 {
				r.fail("%s", r.complaints[0])
			}
		}); s.err != nil {
			s.err = fmt.Errorf("while preparing: %w", s.err)
			return
		}
		s.prepared = r.save()
		r, s.err = s.run(nil)
		s.operations, s.jobs = r.injector.listed, r.jobs
	})
	if s.err != nil {
		t.Fatalf("%v fails without a fault: %v\n%s", s, s.err, s.command("none"))
	}
}

// run plays the scene with a fault, or with none if f is nil.
func (s *stagedScene) run(f *fault) (*run, error) {
	r := newRun(s)
	r.load(s.prepared)
	r.Trace.Loud = *trace && (f != nil || *oneCase == "none")
	r.injector.fault, r.OnJob = f, r.noteJob
	err := r.execute(func() {
		s.play(r)
		r.heal()
		r.judge(r.Chance(2))
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", r.stage, err)
	}
	return r, err
}

func (s *stagedScene) command(name string) string {
	return fmt.Sprintf("go test ./tools/sim/diskfault -run 'Fails/^%v$' -seed %d -case %s -trace", s, *seed, name)
}

// faults returns the cases of one pattern.
func (s *stagedScene) faults(p *pattern) (list []*fault) {
	for _, op := range s.operations {
		if p.suits(op.operation) && !(p.misreads && s.noMisreads) {
			list = append(list, &fault{p, op.number, op.operation})
		}
	}
	return list
}

// samplesPerPattern is the number of cases of each scene and pattern that run by default. With -short, only
// one case of each scene runs.
const samplesPerPattern = 2

// selected returns the cases that the flags ask for.
func (s *stagedScene) selected() (list []*fault) {
	random := rand.New(rand.NewPCG(*seed, uint64(len(s.operations))))
	for i := range patterns {
		faults := s.faults(&patterns[i])
		switch {
		case *oneCase != "":
			faults = slices.DeleteFunc(faults, func(f *fault) bool { return f.String() != *oneCase && f.name != *oneCase })
		case !*all:
			random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
			faults = faults[:min(len(faults), samplesPerPattern)]
		}
		list = append(list, faults...)
	}
	if testing.Short() && !*all && *oneCase == "" {
		return list[random.IntN(len(list)):][:1]
	}
	return list
}

func TestNoDataIsLostWhenAnOperationFails(t *testing.T) {
	var number, parts, scenes, cases, runs int
	if _, err := fmt.Sscanf(*part, "%d/%d", &number, &parts); err != nil || number < 1 || number > parts {
		t.Fatalf("-part is %q, but must be like 2/4", *part)
	}
	for _, s := range stagedScenes() {
		t.Run(s.String(), func(t *testing.T) {
			began, before := time.Now(), runs
			s.rehearse(t)
			scenes++
			for _, f := range s.selected() {
				if cases++; cases%parts != number%parts {
					continue
				}
				runs++
				if _, err := s.run(f); err != nil {
					t.Errorf("%v %v (%v): %v\n%s", s, f, f.first, err, s.command(f.String()))
				}
			}
			t.Logf("%d operations, %d runs in %v", len(s.operations), runs-before, time.Since(began).Round(time.Millisecond))
		})
	}
	if runs == 0 && *oneCase != "none" && !t.Failed() {
		t.Error("the flags select no case")
	}
	fmt.Printf("%d scenes, %d runs with a fault\n", scenes, runs)
}
