package upgrade

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// migration is the data of an earlier release, and what this build must make of it.
type migration struct {
	images   []image
	progress []string // see simulation.progress
	stored   string   // after a migration without faults; see simulation.stored
}

// newMigration crashes nodes that a release has filled, and migrates a copy of their data once.
func newMigration(t *testing.T, r release, nodes ...*processtest.Node) *migration {
	m := &migration{progress: []string{"group readers lags by 20", "queue workers has 1 ready, 1 delayed and 0 dead",
		"queue reporters has 0 ready, 0 delayed and 1 dead"}}
	if r.level >= hasSchedules {
		m.progress = append(m.progress, "topic jobs has 1 scheduled and 1 cron")
	}
	for _, n := range nodes {
		n.Crash()
	}
	for _, n := range nodes {
		m.images = append(m.images, imageOf(n))
	}
	s := simulate(0, m.images)
	defer s.AbandonProcesses()
	s.start()
	s.awaitProgress(m.progress)
	processtest.Must(t, s.Failed)
	m.stored = s.stored()
	return m
}

// finish lets a simulation complete the migration, and returns an error if anything is missing afterward.
func (m *migration) finish(s *simulation) error {
	defer s.AbandonProcesses()
	s.start()
	if s.awaitProgress(m.progress); s.Failed != nil {
		return s.Failed
	}
	if got := s.stored(); got != m.stored {
		return fmt.Errorf("the nodes have\n%s\nbut after a migration without faults, they have\n%s", got, m.stored)
	}
	return nil
}

// A fault begins with one operation of a disk.
type fault struct {
	name string
	end  func(*world.Node) // ends the process before it can change anything else; nil if only the operation fails
}

var (
	diskError = fault{"disk error", nil}
	crash     = fault{"crash", (*world.Node).Kill}
	powerCut  = fault{"power cut", func(n *world.Node) { n.Boots++; n.PowerCut() }}
)

// injectAt makes a fault hit a node's startup at one of its changes of the disk. It returns that operation, which
// stays empty if the node serves earlier.
func (f fault) injectAt(s *simulation, victim *world.Node, number int) *string {
	hit, seen, hitLife := new(string), 0, 0
	s.onChange = func(n *world.Node, op mem.Op) *mem.Fault {
		if n != victim || n.State == world.NodeUp && *hit == "" {
			return nil
		}
		if seen++; seen == number {
			*hit, hitLife = op.String(), n.Life
			if f.end != nil {
				s.After(0, func() { f.end(n) })
			}
		}
		if seen == number || f.end != nil && n.Life == hitLife {
			return &mem.Fault{}
		}
		return nil
	}
	return hit
}

// sweep migrates once for each step that a fault can hit. In a cluster, the nodes take turns as its victim.
func (m *migration) sweep(t *testing.T, f fault) {
	for step := 1; ; step++ {
		s := simulate(uint64(step), m.images)
		hit := f.injectAt(s, s.Nodes[step%len(s.Nodes)], step)
		if err := m.finish(s); err != nil {
			t.Fatalf("%s at step %d (%s): %v", f.name, step, *hit, err)
		}
		if *hit == "" {
			if step < stepsMin {
				t.Fatalf("the %s has hit only %d steps", f.name, step-1)
			}
			return
		}
	}
}

// stepsMin is about half of the changes that a startup with a migration makes to its disk.
const stepsMin = 40

// withFullDisks migrates on disks that have no free byte.
func (m *migration) withFullDisks(t *testing.T) {
	s := simulate(0, m.images)
	for _, n := range s.Nodes {
		total, free, err := n.Files.Space()
		processtest.Must(t, err)
		n.Files.SetCapacity(total - free)
	}
	processtest.Must(t, m.finish(s))
}

func TestFaultsDuringTheMigrationOfABroker(t *testing.T) {
	t.Parallel()
	eachRelease(t, core.LevelFirst, func(t *testing.T, old, _ release) {
		if old.level >= core.LevelFloor {
			return
		}
		s := &fixture{t, processtest.NewNode(t, twoShards, withoutLogins)}
		s.with(old).Start()
		s.fill(old, "")
		m := newMigration(t, old, s.Node)
		t.Run("full disk", m.withFullDisks)
		// The steps are the same for all releases, so the oldest, the newest and one between them stand for the others.
		if slices.Contains([]core.Level{core.LevelFirst, core.LevelOperations, core.LevelFloor - 1}, old.level) {
			for _, f := range []fault{diskError, crash, powerCut} {
				t.Run(f.name, func(t *testing.T) { m.sweep(t, f) })
			}
		}
	})
}

// The first clusters had no start tokens, so their migration differs from that of later ones.
func TestFaultsDuringTheMigrationOfACluster(t *testing.T) {
	t.Parallel()
	for level, f := range map[core.Level]fault{hasClusters: diskError, core.LevelFloor - 1: powerCut} {
		t.Run(fmt.Sprint("level ", int(level)), func(t *testing.T) {
			t.Parallel()
			old := withLevel(t, level)
			c, _ := filledCluster(t, old, twoShards)
			m := newMigration(t, old, c.Nodes...)
			t.Run("full disks", m.withFullDisks)
			t.Run(f.name, func(t *testing.T) { m.sweep(t, f) })
			t.Run("new addresses", func(t *testing.T) {
				s := simulate(0, m.images)
				for _, n := range s.Nodes {
					n.MovedTo = s.NewAddress()
				}
				processtest.Must(t, m.finish(s))
			})
		})
	}
}
