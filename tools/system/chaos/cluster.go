package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/sdk"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

var clusterScenarios = []scenario{
	{name: "cluster",
		what: "three nodes are killed, stopped, cut off, moved and replaced under load",
		lack: lackNetwork, run: runCluster},
	{name: "cluster-disk", what: "all three nodes lose power at once; the disk of one stands still",
		lack: lackForgetful, run: runClusterDisk},
	{name: "cluster-upgrade", what: "two builds side by side: forth, back, forth, and finalized",
		lack: lackSource, run: runClusterUpgrade},
}

const (
	clusterNodes = 3

	// roundsPerHistory is after how many faults the load ends and everything is read back.
	roundsPerHistory = 5
)

// clusterRun is three nodes, and what can be done to them.
type clusterRun struct {
	*env
	*process.Cluster
	network *network       // nil: they are on the loopback
	disk    *forgetfulDisk // under all of them; may be nil
	history *history       // that is being written
}

func runCluster(ctx context.Context, s *env) error {
	lan, err := newNetwork(clusterNodes)
	defer lan.remove()
	if err != nil {
		return err
	}
	r := &clusterRun{env: s, network: lan}
	return r.runRandom(ctx, pick(s, nodeFaults[:3], nodeFaults))
}

func runClusterDisk(ctx context.Context, s *env) (err error) {
	r := &clusterRun{env: s}
	if r.disk, err = mountForgetful(s.forgetful, s.dir, s.seed%2 == 1); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.disk.unmount()) }()
	return r.runRandom(ctx, nodeDiskFaults)
}

// runRandom plays each of the faults in a random order, again and again, until the rounds are
// over.
func (r *clusterRun) runRandom(ctx context.Context, from []nodeFault) error {
	if len(r.faults) > 0 {
		var named []nodeFault
		for _, name := range r.faults {
			i := slices.IndexFunc(from, func(f nodeFault) bool { return f.name == name })
			if i < 0 {
				return fmt.Errorf("this scenario has no fault %q: see tools/system/chaos/README.md", name)
			}
			named = append(named, from[i])
		}
		from = named
	}
	var rounds []nodeFault
	for len(rounds) < r.rounds {
		for _, i := range r.random.Perm(len(from)) {
			rounds = append(rounds, from[i])
		}
	}
	return r.run(ctx, rounds[:r.rounds])
}

// run starts the nodes, and has one fault after the other meet a cluster that is whole again.
func (r *clusterRun) run(ctx context.Context, rounds []nodeFault) (err error) {
	if err := r.layOut(); err != nil {
		return err
	}
	defer r.Destroy()
	if err := r.Start(); err != nil {
		return err
	}
	for first := 0; first < len(rounds) && err == nil; first += roundsPerHistory {
		err = r.runHistory(ctx, first, rounds[first:min(first+roundsPerHistory, len(rounds))])
	}
	for _, n := range r.Nodes {
		if ended := n.Alive(); ended != nil && err != nil {
			err = fmt.Errorf("%w\nnode %d: %w", err, n.ID, ended)
		}
	}
	return err
}

func (r *clusterRun) layOut() (err error) {
	r.Cluster, err = process.NewCluster(r.program, r.dir, clusterNodes, process.Small...)
	if err != nil {
		return err
	}
	// Nodes in network namespaces must be dialed from inside the test's own network.
	r.Client = []pulsemq.ClientOption{pulsemq.ClientDial(r.dial)}
	for _, n := range r.Nodes {
		n.Arguments = append(n.Arguments, "--set", "storage.flush-bytes=64KiB",
			"--set", "storage.retention-interval=200ms", "--set", "storage.compaction-interval=1s",
			"--set", fmt.Sprint("broker.shards=", 1+r.random.IntN(2)))
		if r.disk != nil {
			n.Data = filepath.Join(r.disk.mount, filepath.Base(n.Data))
		}
		if lan := r.network; lan != nil {
			n.Wrapper = []string{"ip", "netns", "exec", lan.space(n.ID)}
			n.Clients, n.Peers = lan.address(n.ID)+":9090", lan.address(n.ID)+":9091"
			n.Arguments = append(n.Arguments, process.Set("security.login=none")...)
		}
	}
	return nil
}

func (r *clusterRun) runHistory(ctx context.Context, first int, rounds []nodeFault) (err error) {
	roles := slices.DeleteFunc(slices.Clone(allRoles), func(role role) bool {
		// Replicas of these know of a loss of power by the machine's boot id, which stays here.
		return r.disk != nil && role.config["durability"] != ""
	})
	r.history = &history{}
	defer r.history.close()
	if err := r.history.begin(ctx, r, roles); err != nil {
		return err
	}
	for i, fault := range rounds {
		if i > 0 {
			if err := r.rebalance(ctx); err != nil {
				return fmt.Errorf("before round %d: %w", first+i+1, err)
			}
		}
		time.Sleep(time.Duration(r.random.IntN(1000)) * time.Millisecond)
		n, began := r.Nodes[r.random.IntN(clusterNodes)], time.Now()
		r.history.hurt()
		machine, err := process.WatchMachine(ctx, r.dir)
		if err != nil {
			return err
		}
		outage, err := fault.run(ctx, r, n)
		if err == nil {
			err = r.settled(ctx)
		}
		if err != nil {
			return fmt.Errorf("round %d, %s of node %d: %w; %s", first+i+1, fault.name, n.ID, err,
				machine())
		}
		r.say("round %d: %s of node %d; the slowest write took %v, the round %v; %s", first+i+1,
			fault.name, n.ID, outage.Round(time.Millisecond), time.Since(began).Round(time.Second),
			machine())
	}
	machine, err := process.WatchMachine(ctx, r.dir)
	if err != nil {
		return err
	}
	defer machine()
	if err := r.history.verify(ctx, r.env); err != nil {
		return fmt.Errorf("%w; %s", err, machine())
	}
	return nil
}

func (r *clusterRun) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	if r.network != nil {
		return r.network.dial(ctx, kind, address)
	}
	return new(net.Dialer).DialContext(ctx, kind, address)
}

func (r *clusterRun) admin() *pulsemq.Admin { return r.history.workload.client.Admin() }

// settled waits until the cluster is whole.
func (r *clusterRun) settled(ctx context.Context) error {
	_, err := sdk.Settled(ctx, r.admin())
	return err
}

// rebalance gives every node leaders again, so that the next fault meets some.
func (r *clusterRun) rebalance(ctx context.Context) error {
	return cmp.Or(r.sendCommand(ctx, pulsemq.Balance()), r.settled(ctx))
}

// sendCommand sends a cluster command once.
func (r *clusterRun) sendCommand(ctx context.Context, change pulsemq.ClusterChange) error {
	_, err := r.admin().AlterCluster(ctx, change)
	return err
}

// awaitNode waits until the controller's description of a node satisfies a condition.
func (r *clusterRun) awaitNode(ctx context.Context, n *process.Node, reached func(pulsemq.Node) bool) error {
	return process.Poll(ctx, time.Minute, func() error {
		d, err := r.admin().DescribeCluster(ctx)
		if err != nil {
			return err
		}
		return process.Want(d.Controller != 0 && reached(d.Nodes[n.ID-1]), "waiting for node %d: %+v", n.ID, d)
	})
}

// others are the nodes beside one.
func (r *clusterRun) others(n *process.Node) []*process.Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(o *process.Node) bool { return o == n })
}
