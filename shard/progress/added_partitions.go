package progress

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// A consumer that starts at the latest message can't know that a partition is newer than its group. So when a topic
// grows, its first partitions mark their groups in the added ones (ADR 17). Each of them stores the partition count
// up to which that is done, and a new leader continues from there.

const (
	// addedMark is stored as the last epoch of a group that had an offset in the topic before the partition was
	// added. The group has no offset here until a native client takes over.
	addedMark = math.MinInt32 + 1

	// StartersMax is how many of a topic's partitions start groups in the added ones. One is not enough, because
	// it may be unavailable when the partitions are added.
	StartersMax = 3

	// StartRetryDelay is the time until a starter repeats a request that has failed.
	StartRetryDelay = time.Second

	// startRequestsMax limits a starter's requests in flight.
	startRequestsMax = 256
)

// groupStarter marks a partition's consumer groups in the partitions that were added later. A round sends one
// request for each group and added partition. It is repeated until all of them have succeeded.
type groupStarter struct {
	log  *Log
	busy bool // a round, its retry or the write of the count is in progress

	groups  []string
	added   []core.TopicPartition
	count   int  // of the topic's partitions, including the added ones
	sent    int  // requests of this round
	failed  bool // a request has got an error
	late    bool // a request has got no response within StartRetryDelay
	fanout  *port.Fanout
	retry   port.Timer
	stopped bool
}

// FindAddedPartitions checks the partitions' topics after a change of the metadata, in time slices. A pass goes
// backward, so that the removal of a partition makes it skip no other.
func (m *Shard) FindAddedPartitions() {
	if len(m.logs) == 0 || m.unchecked > 0 {
		return
	}
	view := m.Ports.View()
	if view == nil || view.Epoch() == m.checkedEpoch {
		return
	}
	m.checkedEpoch, m.unchecked = view.Epoch(), len(m.logs)
	m.RunInSlices(func() bool {
		if m.unchecked = min(m.unchecked, len(m.logs)); m.unchecked > 0 {
			m.unchecked--
			m.logs[m.unchecked].starter.check()
		}
		return m.unchecked > 0
	})
}

// partitions returns the topic's partitions, or nil if the starter has nothing to do now.
func (s *groupStarter) partitions() []core.TopicPartition {
	cs := s.log
	if cs.Number >= StartersMax || s.busy || s.stopped || cs.shard.Stopping || !cs.shard.HasView() {
		return nil
	}
	if t := cs.shard.Ports.View().TopicByID(cs.Topic.ID); t != nil && len(t.Partitions) > len(cs.Topic.Partitions) {
		return t.Partitions
	}
	return cs.Topic.Partitions
}

// groupAdded stores the first partition count together with the entry that adds a consumer group.
func (s *groupStarter) groupAdded() {
	if s.log.Table.PartitionCount() == 0 {
		if partitions := s.partitions(); partitions != nil {
			s.store(len(partitions))
		}
	}
}

// check begins a round if the topic has grown.
func (s *groupStarter) check() {
	table, partitions := &s.log.Table, s.partitions()
	switch stored := table.PartitionCount(); {
	case len(partitions) <= stored:
	case stored == 0:
		if table.HasConsumerGroups() { // an earlier release stored them without a count
			s.store(len(partitions))
		}
	case s.log.Topic.Config.Mirror: // its offsets come from the source
		s.store(len(partitions))
	default:
		s.groups, s.added, s.count = table.CommittedGroups(), partitions[stored:], len(partitions)
		s.busy, s.sent, s.failed, s.late = true, 0, false, false
		s.send()
	}
}

// send sends the round's next requests, or ends the round.
func (s *groupStarter) send() {
	m, total := s.log.shard, len(s.groups)*len(s.added)
	if s.sent == total || !m.CanSendRPC() {
		switch s.groups, s.added, s.fanout = nil, nil, nil; {
		case s.failed || s.sent < total:
			s.retryLater()
		case s.late: // the round has already waited
			s.Expire()
		default:
			s.store(s.count)
		}
		return
	}
	s.fanout = m.NewFanout(func(response *mail.Message) {
		s.failed = s.failed || response.Code != proto.CodeNone && response.Code != proto.CodeGroupFull
	})
	body := OffsetChange{Kind: PartitionAdded, Offset: -1}.Body()
	for end := min(total, s.sent+startRequestsMax); s.sent < end && m.CanSendRPC(); s.sent++ {
		request := mail.Message{Kind: mail.MessageSetOffset, Partition: s.added[s.sent/len(s.groups)].ID,
			Group: s.groups[s.sent%len(s.groups)], Body: body}
		request.SetOwnerEpoch(0)
		s.fanout.Send(&request)
	}
	s.fanout.Await(StartRetryDelay, func(complete bool) {
		s.late = s.late || !complete
		s.send()
	})
}

// store writes the partition count, unless the table has no room for it.
func (s *groupStarter) store(count int) {
	cs := s.log
	w := &Write{Entry: offsetstate.Entry{Kind: offsetstate.PartitionCount, Offset: int64(count)}}
	w.Growth = cs.Table.Growth(&w.Entry)
	if s.busy = w.Growth == 0 || cs.Table.Bytes()+cs.Growth+w.Growth <= cs.Table.BytesMax(); !s.busy {
		return
	}
	w.Waiter = WaiterFunc(func(_ offsetstate.Outcome, err *proto.Error) {
		if err != nil {
			s.retryLater()
		} else {
			s.Expire() // the topic may have grown again
		}
	})
	cs.Write(w)
}

func (s *groupStarter) retryLater() {
	if m := s.log.shard; !s.stopped {
		m.Wheel.Arm(&s.retry, s, m.Now+int64(StartRetryDelay))
	}
}

// Expire ends a wait.
func (s *groupStarter) Expire() {
	s.busy = false
	s.check()
}

func (s *groupStarter) stop() {
	s.stopped = true
	s.fanout.Cancel()
	s.log.shard.Wheel.Disarm(&s.retry)
}

// markAdded handles a PartitionAdded change. It leaves a group alone that already has state here. If the group has
// been deleted meanwhile, the check of its claim removes the mark.
func (cs *Log) markAdded(r *mail.Message) {
	m, caller := cs.shard, port.CallerOf(r)
	respond := WaiterFunc(func(_ offsetstate.Outcome, err *proto.Error) {
		var response mail.Message
		if err != nil {
			response.Code = err.Code
		}
		m.RespondToRPC(caller.From, caller.RequestID, response)
	})
	w := &Write{Entry: offsetstate.Entry{Kind: offsetstate.Seek, Group: r.Group, Offset: -1, LastEpoch: addedMark}, Waiter: respond}
	w.Growth = cs.Table.Growth(&w.Entry)
	if _, known := cs.Table.Get(r.Group); known {
		respond(offsetstate.Older, nil)
	} else if cs.Writes >= WritesMax || m.claims.Len() >= claimsMax ||
		cs.writing(func(other *Write) bool { return other.Entry.Group == r.Group && other.Entry.LastEpoch != addedMark }) {
		respond(0, ErrOverloaded)
	} else if err := cs.checkRoom(r.Group, w.Growth); err != nil {
		respond(0, err)
	} else {
		cs.Write(w)
	}
}

// onlyMarked reports whether a group has a mark, but has never used the partition. It has no lag there, because a Kafka
// consumer that assigns its own partitions may never read an added one. A queue group keeps its mark when it starts.
func onlyMarked(s *offsetstate.State) bool {
	return s.LastEpoch == addedMark && s.Owner == 0 && s.Offset < 0
}

// commitAddedStart commits the log start for a native client that has taken over a marked group, and then
// responds. It returns false if the group has no mark.
func (cs *Log) commitAddedStart(r *mail.Request, group string) bool {
	m := cs.shard
	s, _ := cs.Table.Get(group)
	if s.LastEpoch != addedMark || s.Offset >= 0 {
		return false
	}
	if cs.Writes >= WritesMax {
		m.Reject(r, ErrOverloaded)
		return true
	}
	w := &offsetRequest{log: cs}
	w.Entry = offsetstate.Entry{Kind: offsetstate.Commit, Group: group, Epoch: s.Owner,
		Offset: int64(cs.Replica.LogStartOffset()), LastEpoch: -1, Time: m.StampMillis()}
	w.Waiter = w
	m.StartTimeout(&w.RequestTimeout, r)
	cs.Write(&w.Write)
	return true
}
