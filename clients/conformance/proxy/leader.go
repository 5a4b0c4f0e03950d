package proxy

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// Told is how a client can learn of a simulated leader.
type Told string

const (
	ToldByMetadata Told = ""       // METADATA names it on both nodes
	ToldByHint     Told = "hint"   // rejections name it, and METADATA is stale
	ToldByLeader   Told = "leader" // only its own METADATA names it, as if the other node were cut off
)

// Move is a simulated change of all partitions' leader.
type Move struct {
	Node uint32 // 1, 2, or 0 for no leader
	Told Told
	// AllRequests applies the move to every request for a leader or coordinator, and checks leader epochs.
	// Otherwise it applies only to PRODUCE, FETCH and subscriptions.
	AllRequests bool
	// Outdated is a node whose METADATA is from before any topic existed, or 0.
	Outdated uint32
}

// leader is the result of the last move.
type leader struct {
	Move
	epoch int32 // 0 until the first move
}

// Move simulates a new leader, or a new epoch of the same leader.
func (p *Proxy) Move(m Move) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leader = leader{m, p.leader.epoch + 100} // above the broker's own epochs
	if m.Told == ToldByMetadata {
		p.listed = p.leader
	} else if !m.AllRequests {
		p.listed = leader{}
	}
	for l := range p.links {
		l.checkSubscribed()
	}
}

// lead rejects a request that has come to the wrong node.
func (l *link) lead(f *frame) bool {
	if l.leader.epoch == 0 {
		return true
	}
	// The broker doesn't know the simulated leader epoch, so it gets -1.
	switch rejection := l.notLeader(); f.Command {
	case proto.CommandProduce, proto.CommandFetch:
		epoch := f.payload[16+4:] // after the topic ID and partition
		if rejection = cmp.Or(rejection, l.fenced(int32(binary.BigEndian.Uint32(epoch)))); rejection != nil {
			l.reject(f, rejection)
			return false
		}
		binary.BigEndian.PutUint32(epoch, math.MaxUint32)
	case proto.CommandSubscribe:
		if rejection != nil {
			l.rejectPartitions(f, rejection)
		}
		rewrite(f, func(m *proto.SubscribeRequest) {
			for i := range m.Add {
				m.Add[i].LeaderEpoch = -1
			}
		})
	case proto.CommandMetadata:
		if l.node == l.leader.Outdated && decode[proto.MetadataRequest](f).Complete {
			l.reject(f, proto.CodeShuttingDown.Errorf("node %d can't confirm that its metadata is complete", l.node))
			return false
		}
	default:
		return !l.leader.AllRequests || l.leadOther(f, rejection)
	}
	return true
}

// leadOther is lead for the requests that only Move.AllRequests affects.
func (l *link) leadOther(f *frame, rejection *proto.Error) bool {
	checkEpoch := func(epoch *int32) { rejection, *epoch = cmp.Or(rejection, l.fenced(*epoch)), -1 }
	switch f.Command {
	case proto.CommandListOffsets:
		rewrite(f, func(m *proto.ListOffsetsRequest) {
			for i := range m.Items {
				checkEpoch(&m.Items[i].LeaderEpoch)
			}
		})
	case proto.CommandLease:
		rewrite(f, func(m *proto.LeaseRequest) {
			for i := range m.Add {
				checkEpoch(&m.Add[i].LeaderEpoch)
			}
		})
	case proto.CommandDeleteRecords:
		rewrite(f, func(m *proto.DeleteRecordsRequest) { checkEpoch(&m.LeaderEpoch) })
	}
	if rejection == nil {
		return true
	}
	if empty := emptyListing(f); empty != nil {
		l.client.Write(proto.AppendFrame(nil, f.RequestID, empty))
		return false
	}
	switch f.Command {
	case proto.CommandListOffsets, proto.CommandLease, proto.CommandFetchOffsets, proto.CommandCommitOffset:
		l.rejectPartitions(f, rejection)
	case proto.CommandSettle, proto.CommandDeleteRecords, proto.CommandDescribeQueue, proto.CommandJoinGroup, proto.CommandHeartbeat,
		proto.CommandLeaveGroup, proto.CommandDescribeGroup, proto.CommandInitTransaction, proto.CommandEndTransaction:
		l.reject(f, rejection)
		return false
	}
	return true
}

// emptyListing returns the response of a node that leads nothing, if the request is for all that it leads.
func emptyListing(f *frame) proto.Message {
	switch nothing := new(proto.Coverage); {
	case f.Command == proto.CommandListGroups:
		return &proto.ListGroupsResponse{Coverage: nothing}
	case f.Command == proto.CommandFetchOffsets && decode[proto.FetchOffsetsRequest](f).All:
		return &proto.FetchOffsetsResponse{Coverage: nothing}
	case f.Command == proto.CommandDescribeQueue && decode[proto.DescribeQueueRequest](f).All:
		return &proto.DescribeQueueResponse{Coverage: nothing}
	}
	return nil
}

// notLeader returns the error for a request to this link's node, or nil if that node is the leader.
func (l *link) notLeader() *proto.Error {
	if l.leader.epoch == 0 || l.node == l.leader.Node {
		return nil
	}
	return l.withHint(proto.CodeNotLeader.Errorf("node %d is not the leader", l.node))
}

// fenced returns the error for a request from before the last move, or nil.
func (l *link) fenced(epoch int32) *proto.Error {
	if !l.leader.AllRequests || epoch < 0 || epoch >= l.leader.epoch {
		return nil
	}
	return l.withHint(proto.CodeFencedLeaderEpoch.Errorf("leader epoch %d is stale", epoch))
}

// withHint names the leader in a rejection, if the client is to learn of it that way.
func (l *link) withHint(rejection *proto.Error) *proto.Error {
	if l.leader.Told == ToldByHint {
		rejection.Leader = &proto.LeaderHint{NodeID: l.leader.Node, LeaderEpoch: l.leader.epoch,
			Address: l.address(l.leader.Node).String()}
	}
	return rejection
}

// advertise puts the proxy's nodes in the place of the broker.
func (l *link) advertise(f *frame) {
	var hello proto.HelloResponse
	if f.Command == proto.CommandHello && hello.Decode(f.payload) == nil {
		hello.NodeID = l.node
		f.payload = hello.AppendTo(nil)
	}
	var m proto.MetadataResponse
	if f.Command != proto.CommandMetadata || m.Decode(f.payload) != nil {
		return
	}
	listed := l.listed
	if l.leader.Told == ToldByLeader && l.node == l.leader.Node {
		listed = l.leader
	}
	nodes := max(l.leader.Node, 1)
	if l.leader.AllRequests { // as in a cluster
		nodes = 2
		m.MetadataEpoch += uint64(listed.epoch)
		m.FailureTimeoutMs = 1000
		m.SameLeaders = false // the broker doesn't know about simulated moves
	}
	if l.node == l.leader.Outdated {
		m.MetadataEpoch = 1
		forgetTopics(&m)
	}
	m.Brokers = nil
	for node := uint32(1); node <= nodes; node++ {
		m.Brokers = append(m.Brokers, proto.MetadataBroker{NodeID: node, Host: "127.0.0.1",
			Port: uint16(l.address(node).Port)})
	}
	if listed.epoch > 0 {
		for _, topic := range m.Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].Leader = listed.Node
				topic.Partitions[i].LeaderEpoch = listed.epoch
			}
		}
	}
	f.payload = m.AppendTo(nil)
}

// forgetTopics makes a response look like that of a node that was cut off before the topics were created.
func forgetTopics(m *proto.MetadataResponse) {
	m.Topics = slices.DeleteFunc(m.Topics, func(t proto.MetadataTopic) bool { return !strings.HasPrefix(t.Name, "__") })
	for i, t := range m.Topics { // internal topics, which were requested by name
		m.Topics[i] = proto.MetadataTopic{Name: t.Name, Error: *proto.CodeNotLeader.Errorf("this node's metadata may be out of date")}
	}
}
