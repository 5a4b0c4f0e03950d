package upgrade

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// twoShards gives a real broker the shards of a simulated one.
const twoShards = "broker.shards=2"

// image is the data directory of a node that has crashed.
type image struct {
	files   *mem.FS
	address string // for other nodes
}

func imageOf(n *processtest.Node) image {
	files := mem.New()
	must(0, fs.WalkDir(os.DirFS(n.Data), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case e.IsDir():
			return files.MakeDir(name)
		case e.Type().IsRegular():
			return format.WriteFile(files, name, must(os.ReadFile(n.Data+"/"+name)), true)
		}
		return nil
	}))
	return image{files.Crash(0, mem.CrashOptions{Data: mem.FateKeep, Entries: mem.FateKeep}), n.Peers}
}

// simulation runs this build on copies of the images, with simulated disks, clocks and network.
type simulation struct {
	*world.World
	// onChange, if set, sees each operation that changes a disk, and can make it fail.
	onChange    func(*world.Node, mem.Op) *mem.Fault
	migratingIn map[*world.Node]int // the node's last life that began to migrate
}

func simulate(seed uint64, images []image) *simulation {
	w := world.New(seed, len(images))
	s := &simulation{World: w, migratingIn: map[*world.Node]int{}}
	w.Plan = world.Plan{Shards: 2, Reactors: 1, Light: true, LongOutage: true, DiskFaults: true,
		RequestSlots: 32, ResponseSlots: 32, MessageSlots: 128, Credit: 4 << 20, SegmentBytes: 4 << 20, FlushBytes: 256 << 10,
		IngestBytes: 4 << 20, LocalBytes: 16 << 20, HoldBytes: 16 << 20, CacheBytes: 1 << 20, WindowBudget: 32 << 20}
	w.SuspectTimeout = int64(time.Hour)
	w.Heal() // no random faults
	for i, n := range w.Nodes {
		n.Files, n.MovedTo, n.Shards = images[i].files.Kill(0), images[i].address, 2
		n.Date = time.Now().UnixNano() - n.Now()
		n.Blame(world.Never)
	}
	w.OnStart = append(w.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Config.Storage.ScrubInterval, n.Config.Storage.SegmentTime = core.DurationUnlimited, time.Hour
		n.Config.Storage.JournalSize, n.Config.Storage.JournalFileSize = 16*core.MiB, 4*core.MiB // as in the images
		n.Config.Cluster.RebuildAfter, n.Config.Broker.BalanceShards = 0, false
		n.Files.Intercept(func(op mem.Op) *mem.Fault { return s.intercept(n, op) })
	})
	w.OnLog = append(w.OnLog, func(n *world.Node, r slog.Record) {
		if strings.HasSuffix(r.Message, "migrating it") {
			s.migratingIn[n] = n.Life
		}
	})
	return s
}

func (s *simulation) intercept(n *world.Node, op mem.Op) *mem.Fault {
	if !op.Changes() {
		return nil
	}
	isMetadata := strings.HasPrefix(op.Path, format.PartitionDir(core.TopicID{}, 0))
	isData := strings.HasPrefix(op.Path, format.TopicsDir+"/") && !isMetadata || strings.HasPrefix(op.Path, format.QuarantinedFramesDir)
	if s.migratingIn[n] == n.Life && (isData || strings.HasPrefix(op.Path, format.LevelPath)) {
		s.Fail("%v must leave the data as it is until the raise has committed, but has run: %v", n, op)
	}
	if s.onChange == nil {
		return nil
	}
	return s.onChange(n, op)
}

// start starts all nodes, and waits until they serve.
func (s *simulation) start() {
	for _, n := range s.Nodes {
		s.After(0, n.Start)
	}
	s.Await(world.HealTime, s.AllServe)
}

// progress describes the offsets, jobs and schedules on all partition leaders.
func (s *simulation) progress() string {
	var lines []string
	for _, n := range s.Nodes {
		if n.State != world.NodeUp {
			return n.String() + " does not serve"
		}
		for _, shard := range n.Step.Snapshots() {
			for _, g := range shard.Lags {
				lines = append(lines, fmt.Sprintf("group %s lags by %d", g.Group, g.Records))
			}
			for _, q := range shard.Queues {
				lines = append(lines, fmt.Sprintf("queue %s has %d ready, %d delayed and %d dead", q.Group, q.Ready, q.Delayed, q.DeadNow))
			}
			for _, t := range shard.Scheduled {
				lines = append(lines, fmt.Sprintf("topic %s has %d scheduled and %d cron", t.Topic, t.Messages, t.Schedules))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// awaitProgress waits until the partitions' state has the lines.
func (s *simulation) awaitProgress(lines []string) {
	s.Await(world.HealTime, func() string {
		got := s.progress()
		if i := slices.IndexFunc(lines, func(line string) bool { return !strings.Contains(got, line) }); i >= 0 {
			return fmt.Sprintf("want %q, but got:\n%s", lines[i], got)
		}
		return s.Settled()
	})
}

// stored describes each node's level, settings, users and messages.
func (s *simulation) stored() string {
	var b strings.Builder
	for _, n := range s.Nodes {
		view, files := n.CurrentView(), n.Files.Kill(0)
		fmt.Fprintf(&b, "%v is at level %d, and has the users %x\n", n, view.Level(), crc32.ChecksumIEEE(access.Of(view).Append(nil)))
		view.QueueGroups(func(g *core.QueueGroup) bool {
			fmt.Fprintln(&b, g.Name, g.Overrides)
			return true
		})
		view.TopicsAfter("", func(t *core.Topic) bool {
			if !core.IsCoordinatorTopic(t.Name) {
				sum := crc32.NewIEEE()
				_, err := inspect.Export(files, files, inspect.ExportOptions{Partition: t.Partitions[0].ID}, func(batch proto.Batch) error {
					_, err := sum.Write(batch)
					return err
				})
				fmt.Fprintf(&b, "%s %v has the messages %x (%v)\n", t.Name, t.Overrides, sum.Sum32(), err)
			}
			return true
		})
	}
	return b.String()
}
