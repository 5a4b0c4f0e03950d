package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// nodeAnswerMax is how long a node may take to answer before it counts as down.
const nodeAnswerMax = 3 * time.Second

// NodeState says what a node is meant to do.
type NodeState = proto.NodeState

// The states of nodes.
const (
	NodeActive          = proto.NodeStateActive
	NodeDraining        = proto.NodeStateDraining
	NodeDecommissioning = proto.NodeStateDecommissioning
	NodeReplacing       = proto.NodeStateReplacing // partitions still count on its lost data folder
	NodeVacant          = proto.NodeStateVacant    // it waits to be started with an empty one
)

// ClusterDescription is the nodes of a cluster, and what moves between them. A broker that is alone
// is the only node of its cluster.
type ClusterDescription struct {
	ID string
	// Controller leads the metadata. While it is 0 nothing can be changed and no leader is
	// replaced.
	Controller uint32
	Level      uint16 // the finalized feature level
	Balancing  bool
	Nodes      []Node // by their ids
	Moves      []Move // the first 10,000 that run or wait
}

// Node is a broker as a member of its cluster.
type Node struct {
	ID            uint32
	Address, Rack string
	State         NodeState
	// Up says that it answers this client, and that the controller hears it. Err is why it does not
	// answer.
	Up  bool
	Err error
	// Voter says that it is one of those of whom a majority decides about the metadata.
	Voter    bool
	Version  string // empty when it does not answer
	LevelMax uint16 // the newest feature level that it reads
	// Leaders and Replicas count partitions, those that keep the groups included.
	Leaders, Replicas int
}

// PartitionReplicas is how the replicas of a partition stand.
type PartitionReplicas struct {
	Topic     string
	Partition uint32
	// Leader is 0 when no node serves it; there is no size then, and no followers.
	Leader      uint32
	LeaderEpoch int32
	Factor      int      // how many replicas it is to have
	Replicas    []uint32 // that count for a majority
	SizeBytes   uint64
	Followers   []Follower
}

// Follower is a replica that copies from a leader.
type Follower struct {
	Node       uint32
	Voter      bool // else it is being filled
	InSync     bool
	LagRecords uint64
	LagBytes   uint64 // an estimate
	Lag        time.Duration
}

// InSync are the leader and the voters that keep up with it, ascending.
func (p *PartitionReplicas) InSync() []uint32 {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(node uint32) bool {
		return node != p.Leader && !slices.ContainsFunc(p.Followers, func(f Follower) bool {
			return f.Node == node && f.InSync
		})
	})
}

// UnderReplicated says whether fewer replicas are in sync than it is to have.
func (p *PartitionReplicas) UnderReplicated() bool { return len(p.InSync()) < p.Factor }

// DescribeCluster asks every node, and believes the controller, or else the node that knows most.
// It works while any node answers.
func (a *Admin) DescribeCluster(ctx context.Context) (ClusterDescription, error) {
	answers, err := askEach(ctx, a, func(live *conn.Conn) (*proto.DescribeClusterResponse, error) {
		return askPromptly[proto.DescribeClusterResponse](ctx, live,
			&proto.DescribeClusterRequest{Moves: true})
	})
	if err != nil {
		return ClusterDescription{}, err
	}
	var best *proto.DescribeClusterResponse
	d := ClusterDescription{ID: a.client.ClusterID()}
	for node, one := range answers {
		if one.err != nil {
			continue
		}
		newer := best == nil || one.answer.MetadataEpoch > best.MetadataEpoch
		if one.answer.Controller == node && (newer || d.Controller == 0) {
			best, d.Controller = one.answer, node
		} else if newer && d.Controller == 0 {
			best = one.answer
		}
	}
	d.Level, d.Balancing, d.Moves = best.Level, best.Balancing, movesOf(best.Moves)
	for _, n := range best.Nodes {
		node := Node{ID: n.NodeID, State: n.State, Voter: n.Voter, LevelMax: n.LevelMax,
			Leaders: int(n.Leaders), Replicas: int(n.Replicas), Err: ErrUnreachable}
		if one := answers[n.NodeID]; one != nil { // else it has joined just now
			node.Address = net.JoinHostPort(one.Host, strconv.Itoa(int(one.Port)))
			node.Rack, node.Version, node.Err = one.Rack, one.version, one.err
		}
		node.Up = node.Err == nil && (n.Heard || d.Controller == 0)
		d.Nodes = append(d.Nodes, node)
	}
	return d, nil
}

// DescribeReplicas lists every partition by topic and number, those that keep the groups included,
// as its leader sees it. It works while any node answers.
func (a *Admin) DescribeReplicas(ctx context.Context) ([]PartitionReplicas, error) {
	answers, err := askEach(ctx, a, func(live *conn.Conn) (topics []proto.TopicReplicas, _ error) {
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
	for node, one := range answers {
		for _, t := range one.answer {
			for number, p := range t.Partitions {
				key := partKey{t.Name, uint32(number)}
				if other, known := found[key]; !known || p.LeaderEpoch > other.LeaderEpoch ||
					p.LeaderEpoch == other.LeaderEpoch && p.Served {
					found[key] = partitionReplicas(key, int(t.Factor), node, &p)
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b PartitionReplicas) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}), err
}

func partitionReplicas(key partKey, factor int, node uint32,
	p *proto.PartitionReplicas) PartitionReplicas {
	r := PartitionReplicas{Topic: key.topic, Partition: key.number, LeaderEpoch: p.LeaderEpoch,
		Factor: factor, Replicas: p.Replicas, SizeBytes: p.SizeBytes}
	if p.Served {
		r.Leader = node
	}
	for _, f := range p.Followers {
		r.Followers = append(r.Followers, Follower{f.NodeID, f.Voter, f.InSync, f.LagRecords,
			f.LagBytes, time.Duration(f.LagMs) * time.Millisecond})
	}
	return r
}

// nodeAnswer is what one node has said, or why it has not.
type nodeAnswer[R any] struct {
	proto.MetadataBroker
	version string
	answer  R
	err     error
}

// askEach calls all brokers at the same time. It fails only when none answers.
func askEach[R any](ctx context.Context, a *Admin, call func(*conn.Conn) (R, error)) (
	map[uint32]*nodeAnswer[R], error) {
	metadata, err := ask[proto.MetadataResponse](ctx, a,
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return nil, err
	}
	dialing, cancel := context.WithTimeout(ctx, nodeAnswerMax)
	defer cancel()
	answers := map[uint32]*nodeAnswer[R]{}
	var all sync.WaitGroup
	for _, b := range metadata.Brokers {
		one := &nodeAnswer[R]{MetadataBroker: b}
		answers[b.NodeID] = one
		all.Go(func() {
			live, err := a.client.cluster.Link(cluster.RoleProduce, b.NodeID).Probe(dialing)
			if one.err = err; err == nil {
				one.version = live.Hello.BrokerVersion
				one.answer, one.err = call(live)
			}
		})
	}
	all.Wait()
	err = ErrUnreachable
	for _, one := range answers {
		if one.err == nil {
			return answers, nil
		}
		if errors.Is(err, ErrUnreachable) { // a refusal says more
			err = one.err
		}
	}
	return nil, err
}

// askPromptly is a call that one silent node does not hold up for long.
func askPromptly[R any, P answerMessage[R]](ctx context.Context, live *conn.Conn,
	request proto.Message) (*R, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeAnswerMax)
	defer cancel()
	return conn.Call[R, P](ctx, live, request)
}
