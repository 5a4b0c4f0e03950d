package memory

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestMemoryLimit(t *testing.T) {
	limits := strings.Fields(os.Getenv("MEMORY_LIMITS"))
	if len(limits) == 0 {
		t.Skip("make memory-limit runs this test")
	}
	for _, limit := range limits {
		for _, l := range loads {
			t.Run(limit+"MiB/"+l.name, func(t *testing.T) { newScenario(t, limit, 1, l).run([]load{l}) })
		}
		// Batches fill the arenas a second time once the state is at its largest.
		t.Run(limit+"MiB/together", func(t *testing.T) { newScenario(t, limit, 1, loads...).run(loads, traffic) })
		t.Run(limit+"MiB/requests-first", func(t *testing.T) {
			newScenario(t, limit, 1, loads...).run(waiting, slices.Concat(stateLoads, traffic), traffic)
		})
		t.Run(limit+"MiB/cluster", func(t *testing.T) { newScenario(t, limit, 3, loads...).run(loads, traffic) })
		t.Run(limit+"MiB/cluster-deleted-topics", func(t *testing.T) {
			s := newScenario(t, limit, 3)
			s.factor = 5 * clusterFactor
			s.run([]load{{name: "deleted-topics", run: (*scenario).deletedTopics}})
		})
		t.Run(limit+"MiB/follower", func(t *testing.T) { overloadFollower(t, limit) })
	}
}

// scenario is a broker or a cluster with the topics that some loads need.
type scenario struct {
	cluster *processtest.Cluster // nil if only one node is tested
	nodes   []*processtest.Node
	t       *testing.T
	ctx     context.Context
	limit   int
	factor  int
	threads []string // the settings for shards and reactors
	plan    *core.MemoryPlan
	topics  map[string]pulsemq.TopicID
}

// planScenario returns a scenario without a broker.
func planScenario(t *testing.T, limitMiB string) *scenario {
	shards, reactors, _ := strings.Cut(cmp.Or(os.Getenv("MEMORY_THREADS"), "1x1"), "x")
	config, errs := core.ParseConfig([]core.Setting{{Key: "memory.limit", Value: limitMiB + "MiB"},
		{Key: "broker.shards", Value: shards}, {Key: "broker.reactors", Value: reactors}},
		core.Machine{CPUs: 2, MemoryBytes: core.GiB})
	factor, err := strconv.Atoi(cmp.Or(os.Getenv("MEMORY_FACTOR"), "10"))
	if errs != nil || err != nil {
		t.Fatal(errs, err)
	}
	return &scenario{t: t, ctx: t.Context(), limit: int(config.Memory.Limit), factor: factor,
		threads: []string{"broker.shards=" + shards, "broker.reactors=" + reactors},
		plan:    core.PlanMemory(&config), topics: map[string]pulsemq.TopicID{}}
}

// clusterFactor keeps the run short, because all nodes share one machine. The loads together still ask for about
// twenty times the memory for state.
const clusterFactor = 2

func newScenario(t *testing.T, limitMiB string, nodes int, loads ...load) *scenario {
	s := planScenario(t, limitMiB)
	settings := slices.Concat(s.threads, []string{"memory.limit=" + limitMiB + "MiB", "kafka.port=0",
		"storage.compaction-interval=1s", "storage.journal-size=512MiB", "storage.journal-file-size=64MiB"},
		strings.Fields(os.Getenv("MEMORY_SETTINGS")))
	if nodes == 1 {
		s.nodes = []*processtest.Node{processtest.Start(t, settings...)}
	} else {
		s.cluster = processtest.StartCluster(t, nodes, append(settings, "remote.url="+t.TempDir())...)
		s.nodes = s.cluster.Nodes
		if os.Getenv("MEMORY_FACTOR") == "" {
			s.factor = clusterFactor
		}
	}
	admin := s.nodes[0].Connect().Admin()
	for _, l := range loads {
		if l.partitions > 0 {
			topic, err := admin.CreateTopic(s.ctx, pulsemq.TopicSpec{Name: l.name, Partitions: l.partitions, Config: l.config})
			processtest.Must(t, err)
			s.topics[l.name] = topic.ID
		}
	}
	return s
}

// overloadFollower sends new producers to a leader that has eight times the memory of one of its followers.
func overloadFollower(t *testing.T, limitMiB string) {
	follower := planScenario(t, limitMiB)
	cluster := processtest.NewCluster(t, 4, fmt.Sprint("memory.limit=", 8*follower.limit>>20, "MiB"), "kafka.port=0",
		"storage.journal-size=512MiB", "storage.journal-file-size=64MiB")
	for _, n := range cluster.Nodes {
		n.Set(slices.Concat(follower.threads, strings.Fields(os.Getenv("MEMORY_SETTINGS")))...)
	}
	leader := *follower
	leader.nodes, follower.nodes = cluster.Nodes[:1], cluster.Nodes[2:3]
	follower.nodes[0].Set("memory.limit=" + limitMiB + "MiB")
	cluster.Start()
	// The replicas are assigned, because balancing would otherwise move leaders away from the only busy node.
	// The fourth node stays empty. An assignment that lists all nodes would not pin the partitions.
	topic := kmsg.CreateTopicsRequestTopic{Topic: "producers", NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(3 * wide) {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{p%3 + 1, (p+1)%3 + 1, (p+2)%3 + 1}})
	}
	created, err := ask[*kmsg.CreateTopicsResponse](&leader, new(client),
		&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 100_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	processtest.Must(t, err)
	processtest.Must(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	metadata, err := ask[*kmsg.MetadataResponse](&leader, new(client),
		&kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("producers")}}})
	processtest.Must(t, err)
	var led []int32
	for _, p := range metadata.Topics[0].Partitions {
		if int(p.Leader) == leader.nodes[0].ID && len(p.Replicas) == 3 {
			led = append(led, p.Partition)
		}
	}
	follower.run([]load{{name: "producers", fills: true, run: func(_ *scenario, topic string) (int, int, error) {
		return leader.attempt(leader.times(leader.plan.State, len(led)*330), 32, func(c *client, i int) error {
			return leader.produceTo(c, nil, topic, led, batchFrom(int64(1_000_000+i), 0, false))
		})
	}}})
}

// times returns how many items of a size make the factor times some memory.
func (s *scenario) times(memory, itemBytes int) int { return s.factor * memory / itemBytes }

var loweredThreads = regexp.MustCompile(`lowered to fit.*broker\.(shards|reactors).*`)

// run runs each list of loads concurrently, and then crashes and restarts the brokers.
func (s *scenario) run(phases ...[]load) {
	if lowered := loweredThreads.FindString(s.nodes[0].Logged()); lowered != "" {
		s.t.Fatalf("the limit is too low for %v: %s", s.threads, lowered)
	}
	peak := s.watch()
	for _, phase := range phases {
		var running sync.WaitGroup
		for _, l := range phase {
			running.Go(func() {
				began := time.Now()
				accepted, rejected, err := l.run(s, l.name)
				s.t.Logf("%s: %d accepted, %d rejected, in %v", l.name, accepted, rejected, time.Since(began).Round(time.Second))
				if err != nil || l.fills && rejected == 0 {
					s.t.Errorf("%s: want some to be rejected, but only with a retriable error: %v", l.name, err)
				}
			})
		}
		running.Wait()
	}
	if first := s.nodes[0]; s.alive() == nil {
		s.t.Logf("%.0f MiB of state, %.0f MiB of arenas", first.Sum("pulsemq_state_memory_bytes")/(1<<20),
			first.Sum("pulsemq_arena_touched_bytes")/(1<<20))
		if phases[0][0].fills {
			processtest.Eventually(s.t, func() bool { return strings.Contains(first.Ctl.Try("health -o json").Output, "MemoryFull") })
		}
	}
	s.report("under load", peak())

	if s.crash(); s.cluster != nil {
		s.cluster.Start()
	} else {
		s.nodes[0].Start()
	}
	peak = s.watch()
	time.Sleep(3 * time.Second) // the first counts and metrics take memory too
	s.report("after a restart", peak())
	s.crash() // a clean shutdown would write every partition's segment
}

func (s *scenario) crash() {
	for _, n := range s.nodes {
		n.Crash()
	}
}

func (s *scenario) alive() (err error) {
	for _, n := range s.nodes {
		err = cmp.Or(err, n.Alive())
	}
	return err
}

func (s *scenario) report(when string, peak int) {
	s.t.Logf("peak %s: %d MiB, %d%% of the limit", when, peak>>20, 100*peak/s.limit)
	if peak > s.limit/10*11 {
		s.t.Fatalf("the peak exceeds 110%% of the limit")
	}
	processtest.Must(s.t, s.alive())
}

var peakPattern = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

// watch starts the watchdog. The function that it returns stops it, and returns the most memory that was
// resident in any node since it started.
func (s *scenario) watch() (stop func() int) {
	var pids []int
	for _, n := range s.nodes {
		pids = append(pids, n.PID())
	}
	stopped, peak := make(chan struct{}), make(chan int)
	go func() {
		most := 0
		for last := false; !last; {
			select {
			case <-stopped:
				last = true
			case <-time.After(50 * time.Millisecond):
			}
			for _, pid := range pids {
				status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
				if match := peakPattern.FindSubmatch(status); match != nil {
					kib, _ := strconv.Atoi(string(match[1]))
					most = max(most, kib<<10)
				}
			}
			if most > s.limit/10*11 {
				for _, n := range s.nodes {
					_ = n.Kill()
				}
				break
			}
		}
		peak <- most
	}()
	return func() int { close(stopped); return <-peak }
}
