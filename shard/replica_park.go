package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A leader change takes milliseconds, and a client's backoff much longer, so requests wait here
// while this node takes over or transfers leadership. Requests for the latest state also wait,
// until a quorum has confirmed that this node is still the leader.

const (
	// holdTimeout is how long a request waits for a leader.
	holdTimeout = int64(time.Second)

	// parkedMax limits the parked requests on a shard. Their batches are bounded by their
	// connections' flow-control windows.
	parkedMax = 16_384
)

var errOverloadedParked = port.Overloaded("too many requests are waiting for a partition leader")

var errUnconfirmed = &proto.Error{Code: proto.CodeNotLeader,
	Text: "this node lost contact with the cluster and has not yet confirmed that it is still the leader; try again"}

type parkedRequest struct {
	mail.Request
	deadline int64  // monotonic
	round    uint32 // the confirmation round that it waits for
	// err is set if the request has already been processed and has failed; its batch is then freed.
	// The error is sent if this node turns out to be still the leader.
	err *proto.Error
	// query is set instead of Request if what is parked is another shard's query (see
	// holdQuery).
	query   *mail.Message
	respond func(*partition, *mail.Message)
}

// paused reports whether requests should be parked, because the replica is about to serve or to learn
// the new leader.
func (r *localReplica) paused() bool {
	if r.log == nil || r.machine().Stopping {
		return false
	}
	state := r.log.State()
	return r.transfer.stage >= transferDraining || r.confirmRound != 0 ||
		r.serving == nil && (state.IsOpening() || state.IsLeader() || r.awaitsAssignment())
}

// receive handles a request for the partition. After an error, the caller still owns the request.
func (r *localReplica) receive(q *mail.Request) *proto.Error {
	// Never park a request that starts a stream, because the client's disconnect would overtake it.
	// Such a request has already waited in holdStream.
	streams := q.Kind == mail.RequestFetch || q.Kind == mail.RequestSubscribe ||
		q.Kind == mail.RequestLease
	if q.Kind == mail.RequestTrim {
		r.trimEarly(q.Offset)
	}
	switch {
	case q.Kind == mail.RequestReplicas: // reports the current status, so it is never held
	case !streams && r.isReadOnlyLeader() && r.mayServeReadOnly(q):
		return r.hold(&r.confirming, q, r.replicas.replicator.ConfirmLeadership(r.log.Slot))
	case r.readsFromFollower(q):
		return r.serveFollowerRead(q)
	case !streams && (r.parked.Len() > 0 || r.paused()):
		return r.hold(&r.parked, q, 0)
	case r.confirmRound != 0 && (q.Kind == mail.RequestLease || q.Offset > r.serving.HighWatermark()):
		return errUnconfirmed
	case r.needsConfirmation(q):
		return r.hold(&r.confirming, q, r.replicas.replicator.ConfirmLeadership(r.log.Slot))
	}
	return r.machine().dispatch(r.serving, q)
}

// reconfirmLeaders makes every leader on this shard get a quorum's confirmation before it
// continues. It is called after the shard has stalled or lost a link, when other nodes may consider
// this one dead. A deposed leader cannot commit anything, but it would report stale partitions,
// groups and leases.
func (s *replicas) reconfirmLeaders() {
	for _, r := range s.bySlot {
		if r != nil && r.serving != nil && r.assignment.Voters.Count() > 1 {
			r.confirmRound = s.replicator.ConfirmLeadership(r.log.Slot)
			r.expectToServe()
		}
	}
}

// needsConfirmation reports whether a quorum must confirm the leader before q is served. This
// applies to requests that would get a stale response from a leader that does not know it has been
// replaced.
func (r *localReplica) needsConfirmation(q *mail.Request) bool {
	return r.serving != nil && (q.Kind == mail.RequestListOffset ||
		q.Kind == mail.RequestSchedule || q.Kind == mail.RequestCopyJobs ||
		q.Kind == mail.RequestGroup && r.serving.kind == kindGroups &&
			r.serving.coordinator().NeedsConfirmation(q) ||
		q.Kind == mail.RequestGroupOffset && q.Body.(*mail.CommittedOffset).Op != mail.OffsetCommit)
}

// deferError delays an error until a quorum has confirmed the leader, if stale state may have
// caused it. Clients act on these errors by resetting offsets or leaving a group.
func (s *replicas) deferError(q mail.Request, err *proto.Error) bool {
	switch err.Code {
	case proto.CodeOffsetOutOfRange, proto.CodeLogTruncated, proto.CodeOutOfOrderSequence,
		proto.CodeUnknownProducer, proto.CodeUnknownGroup, proto.CodeUnknownMember,
		proto.CodeStaleEpoch, proto.CodeGroupKindMismatch:
	default:
		return false
	}
	r := s.byID[q.Partition]
	if r == nil || r.serving == nil {
		return false
	}
	if s.machine.Stopping || r.hold(&r.confirming, &q, s.replicator.ConfirmLeadership(r.log.Slot)) != nil {
		s.machine.RejectNow(&q, errUnconfirmed)
	} else {
		r.confirming.At(r.confirming.Len() - 1).err = err
	}
	return true
}

func (r *localReplica) hold(in *core.Queue[parkedRequest], q *mail.Request,
	round uint32) *proto.Error {
	if r.replicas.parked >= parkedMax {
		return errOverloadedParked
	}
	r.replicas.parked++
	in.Push(parkedRequest{Request: *q, deadline: r.machine().Now + holdTimeout, round: round})
	r.watch()
	return nil
}

// respondConfirmed calls answer for another shard's query once a majority has confirmed the leader. A
// deposed leader would not know the changes that its successor has made.
func (p *partition) respondConfirmed(msg *mail.Message, respond func(*partition, *mail.Message)) {
	r := p.local
	if r == nil {
		respond(p, msg)
		return
	}
	r.holdQuery(&r.confirming, msg, r.replicas.replicator.ConfirmLeadership(r.log.Slot), respond)
}

// holdQuery is like hold, for another shard's RPC.
func (r *localReplica) holdQuery(in *core.Queue[parkedRequest], msg *mail.Message, round uint32,
	respond func(*partition, *mail.Message)) {
	if err := r.hold(in, &mail.Request{}, round); err != nil {
		r.machine().RespondToRPC(msg.From, msg.RequestID, mail.Message{Code: err.Code})
		return
	}
	parked := in.At(in.Len() - 1)
	parked.query, parked.respond = new(*msg), respond
}

// release processes the due requests in order. Each is served or redirected to the leader.
func (r *localReplica) release(from *core.Queue[parkedRequest], due func(*parkedRequest) bool) {
	m := r.machine()
	for from.Len() > 0 && due(from.Front()) {
		h := from.Pop()
		r.replicas.parked--
		var err *proto.Error
		switch {
		case h.query != nil && r.serving == nil:
			err = r.notLeader()
		case h.query != nil:
			h.respond(r.serving, h.query)
		case h.err != nil && r.serving != nil:
			err = h.err
		case h.round == 0 && r.needsConfirmation(&h.Request):
			err = r.hold(&r.confirming, &h.Request, r.replicas.replicator.ConfirmLeadership(r.log.Slot))
		case h.round != 0 && r.isReadOnlyLeader() && r.mayServeReadOnly(&h.Request):
			err = r.serveFollowerRead(&h.Request)
		default:
			err = m.dispatch(r.serving, &h.Request)
		}
		if err != nil {
			h.reject(m, err)
		}
	}
	from.Shrink()
}

// awaitsDiskSpace reports whether full disks keep this leader from starting to serve.
func (r *localReplica) awaitsDiskSpace() bool {
	return r.serving == nil && r.log != nil && r.log.State().IsLeader() && r.log.LacksRoom()
}

// expire fails the requests that have timed out.
func (r *localReplica) expire(from *core.Queue[parkedRequest]) {
	m := r.machine()
	for from.Len() > 0 && (from.Front().deadline <= m.Now || m.Stopping) {
		h := from.Pop()
		r.replicas.parked--
		if h.Kind == mail.RequestProduce && h.err == nil && r.awaitsDiskSpace() {
			h.reject(m, port.StorageError(replica.ErrFollowersFull))
		} else {
			h.reject(m, r.notLeader())
		}
	}
}

func (h *parkedRequest) reject(m *Machine, err *proto.Error) {
	switch {
	case h.query != nil:
		m.RespondToRPC(h.query.From, h.query.RequestID, mail.Message{Code: err.Code})
	case h.err != nil:
		m.RejectNow(&h.Request, err)
	default:
		m.reject(&h.Request, err)
	}
}
