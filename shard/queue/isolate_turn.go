package queue

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A crashed worker's jobs come up for their retries together, but a shard knows only which of its own jobs
// a worker has. A group's partitions therefore take turns to run jobs alone (isolate.go), and the group's
// coordinator says whose turn it is. A partition waits for its turn for at most one lease timeout.

// turnLifetime is how long the coordinator waits for a partition to renew its turn.
const turnLifetime = 2 * time.Second

// isolationTurn is a partition's side. It asks for the turn, or renews it, every isolationCheckInterval.
type isolationTurn struct {
	queue   *queueGroup
	overdue int64 // when it stops waiting; monotonic
	until   int64 // when the turn ends unless it is renewed; monotonic
	askedAt int64
	asking  bool
	rpc     port.RPC
	timer   port.Timer
}

// hasTurn reports whether the partition may start to run jobs alone.
func (q *queueGroup) hasTurn() bool {
	t, now := q.turn, q.shard().Now
	return t != nil && (now < t.until || now >= t.overdue)
}

// requestTurn begins to wait for the turn, unless the partition already does.
func (q *queueGroup) requestTurn() {
	if q.turn == nil {
		q.turn = &isolationTurn{queue: q, overdue: q.shard().Now + int64(q.config().AckTimeout)}
		q.turn.ask()
	}
}

// message returns a request to the group's coordinator, or nil if there is none.
func (t *isolationTurn) message() *mail.Message {
	q := t.queue
	groups := q.shard().groupsTopic()
	if groups == nil {
		return nil
	}
	request := &mail.Message{Kind: mail.MessageIsolate, Group: q.name,
		Partition: groups.Partitions[proto.PartitionForKey([]byte(q.name), uint32(len(groups.Partitions)))].ID}
	request.SetRequestingPartition(q.partition.ID)
	return request
}

func (t *isolationTurn) ask() {
	m := t.queue.shard()
	if request := t.message(); request == nil {
		t.overdue = m.Now
	} else if !t.asking && m.CanSendRPC() {
		t.asking, t.askedAt = true, m.Now
		m.SendRPC(&t.rpc, t, request)
	}
	m.Wheel.Arm(&t.timer, t, m.Now+int64(isolationCheckInterval))
}

// OnResponse notes whether it is the partition's turn.
func (t *isolationTurn) OnResponse(response *mail.Message) {
	if t.asking = false; response.Code == proto.CodeNone && response.Records > 0 {
		t.until = t.askedAt + int64(turnLifetime)
		t.queue.enqueue()
	}
}

// Expire asks again, or gives the turn up if no job runs alone or could do so.
func (t *isolationTurn) Expire() {
	q := t.queue
	if q.aloneLevel() != nil && len(q.workers.consumers) > 0 && !q.settings.Paused ||
		slices.ContainsFunc(q.workers.consumers, func(s *consumer) bool {
			return s.subscription.runsAlone() && s.subscription.level.queue == q
		}) {
		t.ask()
	} else {
		q.endTurn()
	}
}

// endTurn gives the turn up. If the message is lost, the turn expires.
func (q *queueGroup) endTurn() {
	t, m := q.turn, q.shard()
	if t == nil {
		return
	}
	t.rpc.Cancel()
	m.Wheel.Disarm(&t.timer)
	if q.turn = nil; m.Stopping {
		return
	}
	if notice := t.message(); notice != nil {
		notice.From, notice.To, notice.Body = m.Address(), m.AddressOf(notice.Partition), []byte{1}
		m.SendMessage(notice)
	}
}

// grantedTurn is the coordinator's side.
type grantedTurn struct {
	partition core.PartitionID
	until     int64 // monotonic
}

// Isolate handles mail.MessageIsolate for a group that this shard coordinates.
func (m *Shard) Isolate(r *mail.Message) {
	maps.DeleteFunc(m.turns, func(_ string, t grantedTurn) bool { return m.Now >= t.until })
	var response mail.Message
	switch t, taken := m.turns[r.Group]; {
	case taken && t.partition != r.RequestingPartition():
	case len(r.Body) > 0:
		delete(m.turns, r.Group)
	default:
		if m.turns == nil {
			m.turns = map[string]grantedTurn{}
		}
		m.turns[r.Group], response.Records = grantedTurn{r.RequestingPartition(), m.Now + int64(turnLifetime)}, 1
	}
	m.RespondToRPC(r.From, r.RequestID, response)
}
