package load

import (
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// The hardware is slow, so that saturating it takes little real time and memory.
const (
	scaleDiskBandwidth = 20e6
	scaleLinkBandwidth = 20e6
	scalePartitions    = 96
	scaleRecords       = 120 // per batch
	scaleBatches       = 300 // per node, in each measurement
	scaleInFlight      = 16  // per node
)

// skewedRun is a cluster whose producers give each partition a fixed share of the batches. The busiest
// node therefore limits the whole cluster.
type skewedRun struct {
	loadRun
	producer *client.Client
	shares   []float64 // cumulative, by partition
	position float64   // in shares
	acked    []float64 // batches, by partition
}

// runSkewed starts a cluster with one topic, and calls do.
func runSkewed(seed uint64, nodes int, do func(*skewedRun)) error {
	w := world.New(seed, nodes)
	defer w.ReplaceEntropy()()
	defer w.AbandonProcesses()
	r := &skewedRun{acked: make([]float64, scalePartitions), loadRun: loadRun{Cluster: client.NewCluster(w),
		load: load{threads: 1, partitions: scalePartitions, records: scaleRecords, bandwidth: scaleDiskBandwidth}}}
	r.configure()
	w.Plan.SegmentBytes, w.Plan.CacheBytes = 1<<20, 4<<20
	w.OnStart = append(w.OnStart, func(n *world.Node, _ *loop.StepOptions) {
		n.Link.Bandwidth = scaleLinkBandwidth
		n.Config.Storage.JournalFileSize, n.Config.Storage.JournalSize = core.MiB, 4*core.MiB
		n.Config.Cluster.CopyRate, n.Config.Cluster.RebuildAfter = core.SizeUnlimited, 0
	})
	total := 0.0
	for _, rank := range w.Random.Perm(scalePartitions) {
		total += 1 / float64(rank+3)
		r.shares = append(r.shares, total)
	}
	for _, n := range w.Nodes {
		r.start(n)
	}
	if r.prepare(); w.Failed == nil {
		r.producer = r.NewClient("producer")
		do(r)
	}
	return w.Failed
}

// nextPartition steps by the golden ratio, which matches the shares more closely than random draws.
func (r *skewedRun) nextPartition() int {
	r.position = math.Mod(r.position+math.Phi, 1)
	number, _ := slices.BinarySearch(r.shares, r.position*r.shares[scalePartitions-1])
	return number
}

// send retries a batch until it is acknowledged.
func (r *skewedRun) send(number int, batch proto.Batch, then func()) {
	retry := func() { r.After(5e6, func() { r.send(number, batch, then) }) }
	p := r.producer.ConnTo(r.World.Nodes[r.placement()[number].Leader-1])
	if p == nil || !p.HasRoom(len(batch)+64) {
		retry()
		return
	}
	p.Request(&proto.ProduceRequest{TopicID: r.topic.ID, Partition: uint32(number), LeaderEpoch: -1,
		Acks: proto.AcksDurable, Batch: batch}, func(m proto.Message, _ *proto.Error) {
		if m == nil {
			retry()
			return
		}
		r.acked[number]++
		then()
	})
}

func (r *skewedRun) placement() []core.TopicPartition {
	return r.NewestView().TopicByName(loadTopic).Partitions
}

// saturate sends a fixed amount for each node, and returns the messages per second. The time runs until
// every follower has caught up, because a quorum would hide an overloaded one.
func (r *skewedRun) saturate() float64 {
	batches, began := scaleBatches*len(r.World.Nodes), r.Clock.Elapsed
	unsent, unacked := batches, batches
	var next func()
	next = func() {
		if unsent--; unsent >= 0 {
			r.send(r.nextPartition(), r.batch, func() { unacked--; next() })
		}
	}
	for range scaleInFlight * len(r.World.Nodes) {
		next()
	}
	r.await("all acknowledgments", func() bool { return unacked == 0 })
	r.Await(world.HealTime, r.Settled)
	return float64(batches*scaleRecords) * 1e9 / float64(r.Clock.Elapsed-began)
}

// awaitMoves returns the cluster's description once nothing moves.
func (r *skewedRun) awaitMoves() (rest *proto.DescribeClusterResponse) {
	r.Once(func(d *proto.DescribeClusterResponse) bool {
		return len(d.Nodes) == len(r.World.Nodes) && !d.Balancing && len(d.Moves) == 0
	}, func() { rest = r.Described })
	if !r.Until(r.Clock.Elapsed+300e9, func() bool { return rest != nil }) {
		r.Fail("the moves never end: %+v", r.Described)
	}
	r.Await(world.HealTime, r.Settled)
	return rest
}

// scaleStep is the result for one size of the cluster.
type scaleStep struct {
	nodes         int
	rate          float64 // messages per second
	linear        float64 // the rate per node, relative to the first step
	amplification float64 // bytes written to disks for each byte of a replica
	// These are the largest relative deviations of any node from the mean.
	replicaLoad, leaderLoad float64
}

func (r *skewedRun) measure() scaleStep {
	before := r.diskBytes()
	s := scaleStep{nodes: len(r.World.Nodes), rate: r.saturate()}
	s.amplification = float64(r.diskBytes()-before) / float64(3*scaleBatches*s.nodes*len(r.batch))
	replicas, leaders := make([]float64, s.nodes), make([]float64, s.nodes)
	for i, p := range r.placement() {
		leaders[p.Leader-1] += r.acked[i]
		for _, node := range p.Voters {
			replicas[node-1] += r.acked[i]
		}
	}
	s.replicaLoad, s.leaderLoad = deviation(replicas), deviation(leaders)
	return s
}

func (r *skewedRun) diskBytes() (written int64) {
	for _, n := range r.World.Nodes {
		written += n.Device.BytesWritten
	}
	return written
}

func deviation(loads []float64) float64 {
	mean := 0.0
	for _, l := range loads {
		mean += l / float64(len(loads))
	}
	return max(slices.Max(loads)/mean-1, 1-slices.Min(loads)/mean)
}

// alter sends an admin command, and waits for its response.
func (r *skewedRun) alter(request *proto.AlterClusterRequest) {
	accepted := false
	r.Admin.Retry(request, func(m proto.Message, _ *proto.Error) bool {
		accepted = m != nil
		return accepted
	})
	r.await("the command to be accepted", func() bool { return accepted })
}

// scaleOut grows one cluster through the given sizes. It balances the first size too, so that the
// baseline is as fast as it can be.
func scaleOut(seed uint64, sizes ...int) (steps []scaleStep, err error) {
	err = runSkewed(seed, sizes[0], func(r *skewedRun) {
		r.saturate()
		small := r.newBatch(scaleRecords / 4)
		r.Every(30e6, func() bool { // a light load continues while replicas move
			r.send(r.nextPartition(), small, func() {})
			return true
		})
		r.alter(&proto.AlterClusterRequest{Action: proto.ClusterActionBalance})
		for _, size := range sizes {
			for len(r.World.Nodes) < size {
				r.start(r.AddNode())
			}
			if r.awaitMoves(); r.Failed != nil {
				return
			}
			r.Sleep(60e9) // leaders are balanced once more, a minute after a join
			steps = append(steps, r.measure())
			s := &steps[len(steps)-1]
			s.linear = s.rate / steps[0].rate * float64(sizes[0]) / float64(size)
		}
	})
	return steps, err
}

// ScaleOut grows a cluster from 3 to 6 to 12 nodes, prints its throughput and returns an exit code.
func ScaleOut(seed uint64, out io.Writer) int {
	steps, err := scaleOut(seed, 3, 6, 12)
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODES\tMESSAGES/S\tOF LINEAR\tREPLICA LOAD\tLEADER LOAD\tWRITE AMPLIFICATION")
	for _, s := range steps {
		fmt.Fprintf(t, "%d\t%.0f\t%.0f%%\t±%.0f%%\t±%.0f%%\t%.2f\n",
			s.nodes, s.rate, 100*s.linear, 100*s.replicaLoad, 100*s.leaderLoad, s.amplification)
	}
	if t.Flush(); err != nil {
		fmt.Fprintf(out, "seed %d FAILED: %v\n", seed, err)
		return 1
	}
	return 0
}
