package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// Retention waits only for the queue groups that have started in a partition. A group without workers
// would not start in a partition that is added to its topic, so the older partitions start it there. A
// window stores how many partitions there were when it started, and each new leader repeats the requests
// for the later ones.

// groupStarter starts a partition's groups in the partitions that were added later, one request at a
// time.
type groupStarter struct {
	partition *Partition // nil if it has nothing to do, ever
	next      int        // the number of the first partition that may lack groups
	groups    []string   // those that it may lack; empty before they are listed
	busy      bool       // waiting for the RPC or the timer
	rpc       port.RPC
	timer     port.Timer
}

// begin finds the first partition that is newer than one of the groups.
func (s *groupStarter) begin(p *Partition) {
	if p.Number >= progress.StartersMax {
		return
	}
	s.partition, s.next = p, p.partitionCount()
	for w := range p.Offsets.Table.AllWindows {
		if w.Partitions > 0 {
			s.next = min(s.next, int(w.Partitions))
		}
	}
}

// topicPartitions returns the topic's partitions in the latest metadata.
func (p *Partition) topicPartitions() []core.TopicPartition {
	if view := p.shard.view(); view != nil {
		if topic := view.TopicByID(p.Topic.ID); topic != nil {
			return topic.Partitions
		}
	}
	return nil
}

func (p *Partition) partitionCount() int {
	return max(len(p.Topic.Partitions), len(p.topicPartitions()))
}

// proceed sends the next request, if there is one.
func (s *groupStarter) proceed() {
	p := s.partition
	if p == nil || s.busy || p.shard.Stopping {
		return
	}
	for partitions, table := p.topicPartitions(), &p.Offsets.Table; s.next < len(partitions); s.advance() {
		if len(s.groups) == 0 {
			s.groups = table.QueueNames()
		}
		if len(s.groups) == 0 {
			continue
		}
		// In a partition that is older than the group, the workers choose where to start.
		if w := table.Window(s.groups[0]); w == nil || s.next < int(w.Partitions) {
			continue
		}
		if s.busy = true; !p.shard.CanSendRPC() {
			s.retryLater()
			return
		}
		request := mail.Message{Kind: mail.MessageStartQueue, Partition: partitions[s.next].ID, Group: s.groups[0]}
		request.SetOwnerEpoch(table.StartEpoch(s.groups[0]))
		p.shard.SendRPC(&s.rpc, s, &request)
		return
	}
}

// advance moves on to the next group, or to the next partition after the last group.
func (s *groupStarter) advance() {
	if s.groups = s.groups[min(1, len(s.groups)):]; len(s.groups) == 0 {
		s.next++
	}
}

// OnResponse continues with the next request, unless this one may succeed later.
func (s *groupStarter) OnResponse(response *mail.Message) {
	switch response.Code {
	case proto.CodeNone, proto.CodeGroupFull, proto.CodeStaleEpoch: // a newer epoch knows the partition
		s.advance()
		s.Expire()
	default:
		s.retryLater()
	}
}

func (s *groupStarter) retryLater() {
	m := s.partition.shard
	m.Wheel.Arm(&s.timer, s, m.Now+int64(progress.StartRetryDelay))
}

// Expire ends a wait.
func (s *groupStarter) Expire() {
	s.busy = false
	s.proceed()
}

func (s *groupStarter) stop() {
	if s.partition != nil {
		s.rpc.Cancel()
		s.partition.shard.Wheel.Disarm(&s.timer)
		s.partition = nil
	}
}

// startGroup handles mail.MessageStartQueue. If the group has been deleted meanwhile, the progress log
// finds that out and deletes it here too.
func (p *Partition) startGroup(r *mail.Message) {
	b := &mail.Lease{Group: r.Group, Owner: r.OwnerEpoch(), Start: p.Replica.LogStartOffset()}
	from, requestID := r.From, r.RequestID
	respond := func(_ offsetstate.Outcome, err *proto.Error) {
		var response mail.Message
		if err != nil {
			response.Code = err.Code
		}
		p.shard.RespondToRPC(from, requestID, response)
	}
	if err := p.leasable(b); err != nil || p.Offsets.Table.Window(r.Group) != nil {
		respond(offsetstate.Done, err)
		return
	}
	p.beginGroup(b, respond)
}
