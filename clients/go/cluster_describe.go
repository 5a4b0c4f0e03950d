package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// nodeResponseMax is how long a node may take to answer before it counts as down.
const nodeResponseMax = 3 * time.Second

// NodeState is a node's administrative state, such as active or draining.
type NodeState = proto.NodeState

// These are the node states.
const (
	NodeActive          = proto.NodeStateActive
	NodeDraining        = proto.NodeStateDraining
	NodeDecommissioning = proto.NodeStateDecommissioning
	NodeReplacing       = proto.NodeStateReplacing // partitions still depend on its lost data directory
	NodeVacant          = proto.NodeStateVacant    // waiting to be started with an empty data directory
)

// ClusterDescription describes a cluster's nodes and pending moves. A standalone broker appears as
// a cluster of one node.
type ClusterDescription struct {
	ID string
	// Controller is the ID of the node that leads the metadata, or 0 if there is none. Without a
	// controller, metadata cannot change and failed leaders are not replaced.
	Controller uint32
	Level      uint16 // the finalized feature level
	Balancing  bool
	Nodes      []Node // sorted by ID
	Moves      []Move // the first 10,000 running or queued moves
	// Blocked lists the first 100 copies that don't fit.
	Blocked []BlockedMove
	// LeaderRacks is the comma-separated list that [PreferRacks] has set.
	LeaderRacks string
	// CutLinks lists the pairs of nodes that respond to this client, but are not in contact with each other.
	// The lower ID is first.
	CutLinks [][2]uint32
}

// Node describes a broker's membership in the cluster.
type Node struct {
	ID            uint32
	Address, Rack string
	State         NodeState
	// Up is true if both this client and the controller can reach the node. If the client cannot,
	// Err holds the reason.
	Up  bool
	Err error
	// Connected is true if the controller can reach the node, whether or not this client can.
	Connected bool
	// Voter is true if the node is part of the metadata quorum.
	Voter    bool
	Version  string // empty if the node is unreachable
	LevelMax uint16 // the highest feature level that the node supports
	// Leaders and Replicas count the node's partitions, including the internal ones that store
	// groups.
	Leaders, Replicas int
	// MetadataEpoch counts the metadata changes that the node has applied. It is 0 if the node is
	// unreachable.
	MetadataEpoch uint64
	// Maintenance is true after [StartMaintenance].
	Maintenance bool
	// MissingListener names a listener that the node lacks and at least half of the nodes have. Such a
	// node leads only partitions that no other node can.
	MissingListener string
	// Rejecting is true if the node is running but refuses this client, as it does at a connection
	// limit. Up is then false.
	Rejecting bool
	// Slow is true while the node is much slower than the other nodes.
	Slow bool
}

// PartitionReplicas describes a partition's replication state.
type PartitionReplicas struct {
	Topic     string
	Partition uint32
	// Leader is 0 if the partition has no leader. Its size and followers are then unknown.
	Leader      uint32
	LeaderEpoch int32
	Factor      int      // the configured replication factor
	Replicas    []uint32 // the nodes that count toward a majority
	SizeBytes   uint64
	Followers   []Follower
	// LeaderRacks is the topic's leader.racks setting, or else the cluster's default.
	LeaderRacks string
	// Pin lists the nodes that a Kafka client assigned, with the preferred leader first.
	Pin []uint32
}

// Follower describes a replica that copies from the leader.
type Follower struct {
	Node       uint32
	Voter      bool // false while a new replica is catching up
	InSync     bool
	LagRecords uint64
	LagBytes   uint64 // an estimate
	Lag        time.Duration
}

// InSync returns the IDs of the leader and of the voters that are caught up with it, in ascending
// order.
func (p *PartitionReplicas) InSync() []uint32 {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(node uint32) bool {
		return node != p.Leader && !slices.ContainsFunc(p.Followers, func(f Follower) bool {
			return f.Node == node && f.InSync
		})
	})
}

// UnderReplicated reports whether fewer replicas are in sync than the replication factor requires.
func (p *PartitionReplicas) UnderReplicated() bool { return len(p.InSync()) < p.Factor }

// DescribeCluster queries every node and returns the controller's view, or the most up-to-date view
// if the controller is unreachable. It works as long as one node responds.
func (a *Admin) DescribeCluster(ctx context.Context) (ClusterDescription, error) {
	responses, err := askEach(ctx, a, func(live *conn.Conn) (*proto.DescribeClusterResponse, error) {
		return askPromptly[proto.DescribeClusterResponse](ctx, live,
			&proto.DescribeClusterRequest{Moves: true})
	})
	if err != nil {
		return ClusterDescription{}, err
	}
	best, controller := bestView(responses)
	d := ClusterDescription{ID: a.client.ClusterID(), Controller: controller}
	d.Level, d.Balancing, d.Moves = best.Level, best.Balancing, movesOf(best.Moves)
	d.Blocked, d.LeaderRacks = blockedOf(best.Blocked), best.LeaderRacks
	for _, n := range best.Nodes {
		node := Node{ID: n.NodeID, State: n.State, Voter: n.Voter, LevelMax: n.LevelMax,
			Leaders: int(n.Leaders), Replicas: int(n.Replicas), Err: ErrUnreachable,
			Maintenance: n.Maintenance, MissingListener: n.MissingListener, Slow: n.Slow}
		if one := responses[n.NodeID]; one != nil { // otherwise it has only just joined, or lacks this client's listener
			node.Address = net.JoinHostPort(one.Host, strconv.Itoa(int(one.Port)))
			node.Rack, node.Version, node.Err = one.Rack, one.version, one.err
			node.Rejecting = one.rejects(n.Heard)
			if one.err == nil {
				node.MetadataEpoch = one.response.MetadataEpoch
			}
		}
		node.Connected = n.Heard && d.Controller != 0
		node.Up = node.Err == nil && (n.Heard || d.Controller == 0)
		d.Nodes = append(d.Nodes, node)
	}
	misses := func(node, other uint32) bool {
		one := responses[node]
		return one != nil && one.err == nil && slices.ContainsFunc(one.response.Nodes, func(n proto.ClusterNode) bool {
			return n.NodeID == other && !n.Heard
		})
	}
	for i, n := range d.Nodes {
		for _, other := range d.Nodes[i+1:] {
			if misses(n.ID, other.ID) && misses(other.ID, n.ID) {
				d.CutLinks = append(d.CutLinks, [2]uint32{n.ID, other.ID})
			}
		}
	}
	return d, nil
}

// bestView returns the controller's response, or else the most up-to-date one, and the controller's ID or 0.
// A controller that doesn't respond to this client counts as long as the other nodes hear from it.
func bestView(responses map[uint32]*nodeResponse[*proto.DescribeClusterResponse]) (
	best *proto.DescribeClusterResponse, controller uint32) {
	for node, one := range responses {
		if one.err != nil {
			continue
		}
		newer := best == nil || one.response.MetadataEpoch > best.MetadataEpoch
		if one.response.Controller == node && (newer || controller == 0) {
			best, controller = one.response, node
		} else if newer && controller == 0 {
			best = one.response
		}
	}
	if controller == 0 && slices.ContainsFunc(best.Nodes, func(n proto.ClusterNode) bool {
		return n.NodeID == best.Controller && n.Heard && (responses[n.NodeID] == nil || responses[n.NodeID].err != nil)
	}) {
		controller = best.Controller
	}
	return best, controller
}

// DescribeReplicas returns the replication state of every partition as its leader sees it, sorted
// by topic and partition. The internal partitions that store groups are included. It works as long
// as one node responds.
func (a *Admin) DescribeReplicas(ctx context.Context) ([]PartitionReplicas, error) {
	responses, err := askEach(ctx, a, func(live *conn.Conn) (topics []proto.TopicReplicas, _ error) {
		for after := ""; ; after = topics[len(topics)-1].Name {
			page, err := askPromptly[proto.DescribeReplicasResponse](ctx, live,
				&proto.DescribeReplicasRequest{AfterTopic: after})
			if err != nil {
				return nil, err
			}
			if topics = append(topics, page.Topics...); !page.More || len(page.Topics) == 0 {
				return topics, nil
			}
		}
	})
	found := map[partKey]PartitionReplicas{}
	for node, one := range responses {
		for _, t := range one.response {
			for number, p := range t.Partitions {
				key := partKey{t.Name, uint32(number)}
				if other, known := found[key]; !known || p.LeaderEpoch > other.LeaderEpoch ||
					p.LeaderEpoch == other.LeaderEpoch && p.Served {
					found[key] = partitionReplicas(key, &t, node, &p)
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b PartitionReplicas) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}), err
}

func partitionReplicas(key partKey, t *proto.TopicReplicas, node uint32,
	p *proto.PartitionReplicas) PartitionReplicas {
	r := PartitionReplicas{Topic: key.topic, Partition: key.number, LeaderEpoch: p.LeaderEpoch,
		Factor: int(t.Factor), Replicas: p.Replicas, SizeBytes: p.SizeBytes, LeaderRacks: t.LeaderRacks}
	if p.Pin != nil {
		r.Pin = p.Pin.Nodes
	}
	if p.Served {
		r.Leader = node
	}
	for _, f := range p.Followers {
		r.Followers = append(r.Followers, Follower{f.NodeID, f.Voter, f.InSync, f.LagRecords,
			f.LagBytes, time.Duration(f.LagMs) * time.Millisecond})
	}
	return r
}

// nodeResponse is one node's response or error.
type nodeResponse[R any] struct {
	proto.MetadataBroker
	version  string
	response R
	err      error
}

// rejects reports whether a node has refused the connection because of a limit. A TLS listener just
// closes it, which counts only if the other nodes hear from the node. The response may be nil.
func (r *nodeResponse[R]) rejects(heard bool) bool {
	return r != nil && (errors.Is(r.err, ErrTooManyConnections) ||
		heard && r.version == "" && (errors.Is(r.err, io.EOF) || errors.Is(r.err, syscall.ECONNRESET)))
}

// askEach calls the given brokers, or else all of them, concurrently. A broker that is down doesn't make
// it fail, unless all are.
func askEach[R any](ctx context.Context, a *Admin, call func(*conn.Conn) (R, error), only ...uint32) (
	map[uint32]*nodeResponse[R], error) {
	metadata, err := ask[proto.MetadataResponse](ctx, a,
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return nil, err
	}
	dialing, cancel := context.WithTimeout(ctx, nodeResponseMax)
	defer cancel()
	responses := map[uint32]*nodeResponse[R]{}
	var all sync.WaitGroup
	for _, b := range metadata.Brokers {
		if len(only) > 0 && !slices.Contains(only, b.NodeID) {
			continue
		}
		one := &nodeResponse[R]{MetadataBroker: b}
		responses[b.NodeID] = one
		all.Go(func() {
			live, err := a.client.cluster.Link(cluster.RoleProduce, b.NodeID).Probe(dialing)
			if one.err = err; err == nil {
				one.version = live.Hello.BrokerVersion
				one.response, one.err = call(live)
			}
		})
	}
	all.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, ctx.Err()
	}
	err = ErrUnreachable
	for _, one := range responses {
		if one.err == nil {
			return responses, nil
		}
		if errors.Is(err, ErrUnreachable) { // a rejection is more informative
			err = one.err
		}
	}
	return nil, err
}

// askPromptly makes a call with a short timeout, so that an unresponsive node cannot stall it.
func askPromptly[R any, P responseMessage[R]](ctx context.Context, live *conn.Conn,
	request proto.Message) (*R, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeResponseMax)
	defer cancel()
	return conn.Call[R, P](ctx, live, request)
}
