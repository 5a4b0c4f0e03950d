package kafka

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// In these tests a framework runs several instances, which are added, removed and cut off by the network.

// newPartitionedPipeline returns a pipeline with 10,000 inputs per second, whose network can be partitioned.
func newPartitionedPipeline(t *testing.T) (*pipeline, *network) {
	installed(t)
	t.Parallel()
	nodes, n := startClusterOnNetwork(t)
	return startPipeline(t, nodes, 500), n
}

func TestExactlyOnceStreamsWithSeveralInstances(t *testing.T) {
	t.Parallel()
	for version, profile := range streamsProfiles {
		t.Run(version, func(t *testing.T) {
			p, n := newPartitionedPipeline(t)
			var instances []*program
			add := func() {
				name := fmt.Sprint("instance-", len(instances))
				p.app = launch(t, p.java(profile, "ExactlyOnceStreams", p.addresses, t.TempDir(), name)...)
				instances = append(instances, p.app)
			}
			add()
			add()
			p.awaitInstances(2, "with two instances")
			add()
			p.awaitInstances(3, "after adding an instance")

			n.isolateClients("instance-1")
			p.awaitInstances(2, "while an instance is cut off")
			n.heal() // its late writes and commits arrive now
			p.awaitInstances(3, "after the instance's return")

			p.isolateCoordinator(n)
			for _, p.app = range instances[1:] {
				p.kill()
			}
			p.awaitInstances(1, "after removing two instances")
			checkCounts(t, p.finish())
		})
	}
}

func TestExactlyOnceFlinkWithRescaling(t *testing.T) {
	t.Parallel()
	for _, naming := range flinkNamings {
		t.Run(naming, func(t *testing.T) {
			p, n := newPartitionedPipeline(t)
			job := &flinkJob{pipeline: p, naming: naming, parallelism: 2, checkpoints: t.TempDir()}
			p.app = job.restore()
			p.awaitProgress("with two subtasks")
			p.isolateCoordinator(n)

			n.isolateClients("pipeline")
			time.Sleep(10 * time.Second) // the length of the partition, in which checkpoints are due
			n.heal()
			p.awaitProgress("after Flink was cut off")

			// The last job must end the transactions of the subtasks that no longer exist.
			for _, job.parallelism = range []int{3, 1} {
				p.freezeInTransaction()
				p.kill()
				p.app = job.restore()
				p.awaitProgress(fmt.Sprint("with a parallelism of ", job.parallelism))
			}
			p.finish()
		})
	}
}

// awaitInstances waits until the group is stable with some consumers, and they make progress.
func (p *pipeline) awaitInstances(count int, when string) {
	p.t.Helper()
	admin := p.client()
	processtest.Eventually(p.t, func() error {
		p.output.poll() // keeps the input flowing
		described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{"pipeline"}}).RequestWith(within(p.t), admin)
		if err != nil {
			return err
		}
		g := described.Groups[0]
		return processtest.Want(g.State == "Stable" && len(g.Members) == count,
			"%s, the group is %q with %d consumers", when, g.State, len(g.Members))
	})
	p.awaitProgress(when)
}

// isolateCoordinator separates the coordinator of an open transaction from the other nodes. The
// application must make progress both without that node and after its return.
func (p *pipeline) isolateCoordinator(n *network) {
	victim := p.freezeInTransaction().coordinator
	n.isolateNode(victim)
	must(p.t, p.app.Process.Signal(syscall.SIGCONT))
	awaitBrokers(p.t, p.nodes[(slices.Index(p.nodes, victim)+1)%len(p.nodes)], len(p.nodes)-1)
	p.awaitProgress("while the coordinator's node is cut off")
	n.heal()
	for _, b := range p.nodes {
		awaitBrokers(p.t, b, len(p.nodes))
	}
	p.awaitProgress("after the node's return")
}
