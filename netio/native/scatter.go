package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// scatterPartsMax is the most shard requests (parts) that one client request can be split into.
	// It equals the maximum number of partitions in a topic.
	scatterPartsMax = core.PartitionsPerTopicMax

	// scatterResultsMax limits the results that one reactor collects at a time, because a request
	// of a few bytes can ask to describe 10,000 partitions.
	scatterResultsMax = 16 * scatterPartsMax
)

// scatterIDBit is set in the ID of a shard request that is one part of a split client request.
// Client request IDs never have it set.
const scatterIDBit = proto.ServerIDBit

// parts is a request that is split into several shard requests, usually one per partition.
type parts interface {
	// build fills in a part's shard request, or returns an error. It is called again if the backlog
	// was full.
	build(i int, q *mail.Request) (core.ShardID, *proto.Error)
	// The failed method stores a part's error, and the answered method stores a part's response.
	failed(i int, e *proto.Error)
	onResponse(i int, a *mail.Response)
	// finish returns the response once all parts have finished.
	finish() proto.Message
}

// topicParts builds one shard request of the same kind for each partition of a topic.
type topicParts struct {
	scope scope
	kind  mail.RequestKind
	topic *core.Topic
}

func (t *topicParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	partition := &t.topic.Partitions[i]
	if e := t.scope.CheckLeader(partition); e != nil {
		return 0, e
	}
	return t.scope.route(q, t.kind, partition.ID), nil
}

// route addresses a part's request to a partition in any leader epoch, and returns the partition's shard.
func (r *reactor) route(q *mail.Request, kind mail.RequestKind, partition core.PartitionID) core.ShardID {
	q.Kind, q.Partition, q.LeaderEpoch, q.Wait = kind, partition, -1, r.settings.RequestTimeout
	return r.Shard(partition)
}

// scatter serves a request with a netio.Scatter, and responds when all parts have finished.
type scatter struct {
	netio.Scatter
	session *session
	id      uint64 // the client's request ID
	token   uint32
	parts   parts
	results int  // counted in reactor.results
	blocked bool // in session.blocked

	// sent, if not nil, is called after each part has been sent.
	sent func(i int, q *mail.Request, shard core.ShardID)
}

// scatter registers a scattered request. Call advance to start it.
func (s *session) scatter(id uint64, count int, p parts) *scatter {
	s.scatterID = (s.scatterID + 1) & (1<<31 - 1)
	sc := &scatter{session: s, id: id, token: s.scatterID, parts: p}
	sc.Scatter = netio.NewScatter(count, sc)
	if s.scatters == nil {
		s.scatters = make(map[uint32]*scatter)
	}
	s.scatters[sc.token] = sc
	return sc
}

// gather starts a scattered request that keeps the results of its parts until all have arrived. It
// returns an error if the reactor already holds too many such results, or has no memory for more.
// Otherwise, it first calls prepare, which may allocate the results.
func (s *session) gather(id uint64, count int, p parts, prepare func()) *proto.Error {
	r := s.reactor
	if r.results > 0 && (r.results+count > scatterResultsMax || !s.reserveResults(id, count)) {
		return netio.ErrOverloaded
	}
	sc := s.scatter(id, count, p)
	sc.results = count
	r.results += count
	prepare()
	sc.advance()
	return nil
}

// dropScatters forgets the requests of a session that is gone.
func (s *session) dropScatters() {
	for _, sc := range s.scatters {
		s.reactor.results -= sc.results
	}
	s.scatters = nil
}

// partID returns the ID of the shard request for part i. It combines scatterIDBit, sc.token (which
// identifies the client's request in this session) and i.
func (sc *scatter) partID(i int) uint64 {
	return scatterIDBit | uint64(sc.token)<<32 | uint64(uint32(i))
}

// advance sends more parts, and finishes the request after the last one.
func (sc *scatter) advance() {
	s := sc.session
	if s.state != stateOpen || s.scatters[sc.token] != sc {
		return
	}
	switch sc.Advance() {
	case netio.ScatterBlocked:
		if !sc.blocked {
			sc.blocked = true
			s.blocked = append(s.blocked, sc)
			s.conn.AwaitTurn()
		}
	case netio.ScatterDone:
		delete(s.scatters, sc.token)
		s.reactor.results -= sc.results
		s.endPending(sc.id)
		if m := sc.parts.finish(); m != nil {
			s.push(sc.id, m)
		}
	}
}

// SendPart implements netio.Parts.
func (sc *scatter) SendPart(i int) (bool, *proto.Error) {
	q := mail.Request{ID: sc.partID(i), Received: sc.session.reactor.Now()}
	shard, e := sc.parts.build(i, &q)
	if e != nil || !sc.session.conn.TrySubmit(shard, &q) {
		return false, e
	}
	if sc.sent != nil {
		sc.sent(i, &q, shard)
	}
	return true, nil
}

// PartDone implements netio.Parts.
func (sc *scatter) PartDone(i int, a *mail.Response, e *proto.Error) {
	if e != nil {
		sc.parts.failed(i, e)
	} else {
		sc.parts.onResponse(i, a)
	}
}

// onResponse handles a shard's response for one part.
func (sc *scatter) onResponse(i int, a *mail.Response) {
	sc.Receive(i, a)
	sc.advance()
}

// respondToScatter routes a shard's response to its scattered request.
func (s *session) respondToScatter(a *mail.Response) {
	if sc := s.scatters[uint32(a.ID>>32)&(1<<31-1)]; sc != nil {
		sc.onResponse(int(uint32(a.ID)), a)
	}
}
