package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// nodeFault is something that happens to a node of a cluster. Between begin and end every partition
// has to take writes again.
type nodeFault struct {
	name  string
	begin func(*clusterRun, context.Context, *process.Node) error
	end   func(*clusterRun, context.Context, *process.Node) error // may be nil
}

// nodeFaults need nothing of the disk. The short form has the first three.
var nodeFaults = []nodeFault{
	{"kill", (*clusterRun).kill, (*clusterRun).start},
	{"minority", (*clusterRun).cutFromNodes, (*clusterRun).heal},
	{"term", (*clusterRun).terminate, (*clusterRun).start},
	{"pause", (*clusterRun).halt, (*clusterRun).resume},
	{"silent", (*clusterRun).cutFromAll, (*clusterRun).heal},
	{"one-way", (*clusterRun).cutOneWay, (*clusterRun).heal},
	{"kill-two", (*clusterRun).killTwo, (*clusterRun).start},
	{"rolling", (*clusterRun).restartEach, nil},
	{"transfers", (*clusterRun).transferLeaders, nil},
	{"reassign", (*clusterRun).reassign, nil},
	{"replace", (*clusterRun).kill, (*clusterRun).replace},
}

// nodeDiskFaults play on the disk that forgets.
var nodeDiskFaults = []nodeFault{
	{"power", (*clusterRun).losePower, (*clusterRun).start},
	{"stall", (*clusterRun).stallDisk, (*clusterRun).freeDisk},
}

// run returns how long the slowest write has taken.
func (f *nodeFault) run(ctx context.Context, r *clusterRun, n *process.Node) (time.Duration,
	error) {
	outage, err := r.history.canary.Outage(ctx, func() error { return f.begin(r, ctx, n) })
	if err != nil || f.end == nil {
		return outage, err
	}
	// Sometimes for so long that retention passes what the node has.
	time.Sleep(time.Duration(r.random.IntN(pick(r.env, 500, 4000))) * time.Millisecond)
	return outage, f.end(r, ctx, n)
}

func (r *clusterRun) start(_ context.Context, n *process.Node) error     { return r.Start(n) }
func (r *clusterRun) kill(_ context.Context, n *process.Node) error      { return n.Kill() }
func (r *clusterRun) terminate(_ context.Context, n *process.Node) error { return n.Terminate() }
func (r *clusterRun) halt(_ context.Context, n *process.Node) error      { return n.Halt() }
func (r *clusterRun) resume(_ context.Context, n *process.Node) error    { return n.Resume() }
func (r *clusterRun) heal(context.Context, *process.Node) error          { return r.network.heal() }

// cutFromAll is a machine whose cable is pulled.
func (r *clusterRun) cutFromAll(_ context.Context, n *process.Node) (err error) {
	for host := range clusterNodes + 1 {
		if host != n.ID {
			err = errors.Join(err, r.network.cut(n.ID, host), r.network.cut(host, n.ID))
		}
	}
	return err
}

// cutOneWay loses what a node sends, or what is sent to it, with one of the others or with both.
func (r *clusterRun) cutOneWay(_ context.Context, n *process.Node) (err error) {
	outwards := r.random.IntN(2) == 0
	for _, other := range r.others(n)[r.random.IntN(2):] {
		if outwards {
			err = errors.Join(err, r.network.cut(n.ID, other.ID))
		} else {
			err = errors.Join(err, r.network.cut(other.ID, n.ID))
		}
	}
	return err
}

// minorityWait is how long a node that is cut off has to give a response that it must not give.
const minorityWait = 2 * time.Second

// cutFromNodes leaves a node its clients. One that reaches no other node must get no
// acknowledgement, no latest offset and no change of a topic.
func (r *clusterRun) cutFromNodes(ctx context.Context, n *process.Node) error {
	client, err := pulsemq.Connect(ctx, n.Clients, pulsemq.ClientDial(
		func(ctx context.Context, kind, address string) (net.Conn, error) {
			if address != n.Clients {
				return nil, errors.New("this client is on the side of the minority")
			}
			return r.dial(ctx, kind, address)
		}))
	if err != nil {
		return err
	}
	defer client.Close()
	producer, err := client.NewProducer()
	if err != nil {
		return err
	}
	send := func(ctx context.Context) error {
		_, err := producer.Send(ctx, &pulsemq.Message{Topic: minorityTopic})
		return err
	}
	if err := cmp.Or(sdk.Transfer(ctx, r.admin(), minorityTopic, 0, uint32(n.ID)), send(ctx)); err != nil {
		return fmt.Errorf("before the cut: %w", err)
	}
	for _, other := range r.others(n) {
		err = errors.Join(err, r.network.cut(n.ID, other.ID), r.network.cut(other.ID, n.ID))
	}
	ctx, cancel := context.WithTimeout(ctx, minorityWait)
	defer cancel()
	calls := map[string]func(context.Context) error{
		"acknowledged a message": send,
		"told the latest offset": func(ctx context.Context) error {
			found, err := client.Admin().ListOffsets(ctx, minorityTopic, pulsemq.OffsetLatest())
			if err != nil {
				return err
			}
			return found[0].Err
		},
		"altered a topic": func(ctx context.Context) error {
			_, err := client.Admin().AlterTopic(ctx, minorityTopic,
				pulsemq.TopicChange{Set: map[string]string{"retention.ms": "1d"}, AllowDataLoss: true})
			return err
		},
	}
	faults := make(chan error)
	for what, call := range calls {
		go func() {
			if call(ctx) == nil {
				faults <- errors.New("a node that is cut off from the others has " + what)
			} else {
				faults <- nil
			}
		}()
	}
	for range calls {
		err = errors.Join(err, <-faults)
	}
	return err
}

// killTwo takes the majority away, and gives back the least that makes one.
func (r *clusterRun) killTwo(_ context.Context, n *process.Node) error {
	other := r.others(n)[r.random.IntN(2)]
	err := n.Kill()
	time.Sleep(time.Duration(r.random.IntN(500)) * time.Millisecond) // in the middle of an election
	return errors.Join(err, other.Kill(), r.Start(other))
}

func (r *clusterRun) restartEach(ctx context.Context, _ *process.Node) error {
	for _, n := range r.Nodes {
		if err := r.restart(ctx, n, n.Program); err != nil {
			return err
		}
	}
	return nil
}

// restart is one step of a rolling restart or upgrade.
func (r *clusterRun) restart(ctx context.Context, n *process.Node, program string) error {
	n.Program = program
	if err := errors.Join(n.Terminate(), r.Start(n)); err != nil {
		return err
	}
	return r.settled(ctx)
}

// transferLeaders moves leaders 50 times, under consumers, groups and queues.
func (r *clusterRun) transferLeaders(ctx context.Context, _ *process.Node) error {
	topics := []string{streamTopic, queueTopic, canaryTopic, "__groups"}
	for i := range 50 {
		partition, to := r.random.Uint32N(4), 1+r.random.Uint32N(clusterNodes)
		if err := sdk.Transfer(ctx, r.admin(), topics[i%len(topics)], partition, to); err != nil {
			return err
		}
	}
	return nil
}

// reassign takes a topic down to one replica, moves its partitions, and takes it up again. In each
// step a node is killed: the source, the target or the leader, as it happens.
func (r *clusterRun) reassign(ctx context.Context, n *process.Node) error {
	role := r.history.workload.roles[r.random.IntN(len(r.history.workload.roles))]
	var moves []pulsemq.ClusterChange
	for partition := range role.partitions {
		moves = append(moves, pulsemq.MovePartition(role.name, partition, []uint32{uint32(n.ID)}))
	}
	for _, step := range [][]pulsemq.ClusterChange{{pulsemq.SetReplicas(role.name, 1)}, moves,
		{pulsemq.SetReplicas(role.name, clusterNodes)}} {
		for _, change := range step {
			if err := r.sendCommand(ctx, change); err != nil {
				return err
			}
		}
		time.Sleep(time.Duration(r.random.IntN(1+r.random.IntN(1500))) * time.Millisecond)
		victim := r.Nodes[r.random.IntN(clusterNodes)]
		if err := errors.Join(victim.Kill(), r.Start(victim), r.settled(ctx)); err != nil {
			return fmt.Errorf("topic %s: %w", role.name, err)
		}
	}
	return nil
}

// replace gives a node that is down an empty disk.
func (r *clusterRun) replace(ctx context.Context, n *process.Node) error {
	if err := errors.Join(os.RemoveAll(n.Data), r.awaitNode(ctx, n, func(d pulsemq.Node) bool { return !d.Up }),
		r.sendCommand(ctx, pulsemq.ReplaceNode(uint32(n.ID))),
		r.awaitNode(ctx, n, func(d pulsemq.Node) bool { return d.State == pulsemq.NodeVacant })); err != nil {
		return err
	}
	return r.Start(n)
}

// losePower has all nodes lose what they have not synced. Two have to be enough afterwards.
func (r *clusterRun) losePower(_ context.Context, n *process.Node) error {
	err := r.disk.cut(r.random)
	r.Destroy()
	return errors.Join(err, r.disk.restore(), r.Start(r.others(n)...))
}

// stallDisk lets no sync of a node end until freeDisk.
func (r *clusterRun) stallDisk(_ context.Context, n *process.Node) error {
	_, err := r.disk.arm("stall fsync %d /node-%d/", (5 * time.Minute).Milliseconds(), n.ID)
	return err
}

// freeDisk waits until the node has given up its leaders.
func (r *clusterRun) freeDisk(ctx context.Context, n *process.Node) error {
	moved := process.Poll(ctx, time.Minute, func() error {
		partitions, err := r.admin().DescribeReplicas(ctx)
		for _, p := range partitions {
			if p.Topic == canaryTopic && (p.Leader == 0 || p.Leader == uint32(n.ID)) {
				return process.Want(false, "no node with a working disk leads %+v", p)
			}
		}
		return err
	})
	_, err := r.disk.disarm()
	return errors.Join(moved, err)
}
