package kafka

import (
	"container/list"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// An item of a few bytes, such as a topic name, needs hundreds of bytes for its request to a shard
// and its part of the response. So a request reserves memory by its number of items before it is
// served. It waits if there is none, because most Kafka responses cannot say "try again".

const (
	// itemBytes is the estimated memory for one topic, partition, group or setting in a request.
	// numberBytes is the estimate for one element in a list of numbers.
	itemBytes   = 768
	numberBytes = 192
	// bodyCopies is a multiplier on a request's size. It allows for the decoded strings and for
	// their copies in the response.
	bodyCopies = 4

	// decodeCopies is a multiplier on a request's size that gives its peak memory during decoding.
	decodeCopies = 64

	// listingBytes is the minimum cost of a request whose response size is unknown. It limits how
	// many such requests are in flight before their actual size is known.
	listingBytes = 512 << 10

	// stepBytes is the estimated memory for one shard request in a plan. createdTopicBytes is the
	// estimate for a new topic's settings in a response.
	stepBytes         = 384
	createdTopicBytes = 9 << 10

	// joinReservedTime is how long a JoinGroup request keeps its reservation at most.
	joinReservedTime = int64(time.Second)
)

// costOf estimates the memory that serving a decoded request needs.
func costOf(m kmsg.Request, bodyBytes int) int {
	cost := bodyCopies*bodyBytes + itemsCost(reflect.ValueOf(m))
	if listsState(m) {
		return max(cost, listingBytes)
	}
	return cost
}

// responseCost estimates the memory for a response whose size depends on the broker's state.
func (s *session) responseCost(m kmsg.Request) int {
	if listsState(m) {
		return s.reactor.ListingBytes()
	}
	bytes := 0
	switch m := m.(type) {
	case *kmsg.MetadataRequest:
		s.eachRequestedTopic(m, func(t *core.Topic) { bytes += numberBytes * (1 + len(t.Partitions)) })
	case *kmsg.DescribeConfigsRequest:
		bytes = createdTopicBytes * len(m.Resources)
	default:
		return 0
	}
	// A reactor builds one small response at a time, and clients need it even if memory is short.
	if s.reactor.Memory.Requests.Transient(bytes) {
		return 0
	}
	return min(bytes, s.reactor.Memory.Requests.EstimateMax())
}

func itemsCost(v reflect.Value) (bytes int) {
	switch v.Kind() {
	case reflect.Pointer:
		return itemsCost(v.Elem())
	case reflect.Map: // unknown tagged fields
		return v.Len() * itemBytes
	case reflect.Struct:
		for i := range v.NumField() {
			bytes += itemsCost(v.Field(i))
		}
	case reflect.Slice:
		switch v.Type().Elem().Kind() {
		case reflect.Uint8:
		case reflect.Int8: // share acknowledgments, which become ranges at worst
			return v.Len() * numberBytes / 3
		case reflect.String:
			return v.Len() * itemBytes
		case reflect.Struct:
			return structsCost(v)
		default:
			return v.Len() * numberBytes
		}
	}
	return bytes
}

// structsCost is itemsCost for a slice of structs. It skips the fields that can't have items.
func structsCost(v reflect.Value) int {
	count := v.Len()
	bytes := count * itemBytes
	for field := 0; count > 0 && field < v.Type().Elem().NumField(); field++ {
		switch v.Index(0).Field(field).Kind() {
		case reflect.Pointer, reflect.Map, reflect.Struct, reflect.Slice:
			for i := range count {
				bytes += itemsCost(v.Index(i).Field(field))
			}
		}
	}
	return bytes
}

// listsState reports whether m lists broker state, such as all groups. Such a request is small, but
// its response can be as large as that state, and stays in memory until the shards respond.
func listsState(m kmsg.Request) bool {
	if m, ok := m.(*kmsg.OffsetFetchRequest); ok {
		return m.Version >= 2 && m.Version < 8 && m.Topics == nil || slices.ContainsFunc(m.Groups,
			func(g kmsg.OffsetFetchRequestGroup) bool { return g.Topics == nil })
	}
	a := api(m.Key())
	return a == apiListGroups || a == apiDescribeGroups || a == apiDescribeConsumerGroups ||
		a == apiDescribeShareGroups || a == apiDescribeShareOffsets || a == apiDescribeLogDirs ||
		a == apiDeleteACLs || a == apiDescribeProducers || a == apiDescribeTransactions ||
		a == apiListTransactions || exportOf(m) != nil
}

// canDecode reports whether the memory budget has room to decode the connection's oldest request.
// If not, the request is retried when there is room.
//
// canDecode reserves nothing, because the reactor does no other work until it has decoded the
// request and counted its items. If decoding needs more than the budget allows for an estimate, it uses
// the garbage collector's headroom.
func (s *session) canDecode(x *exchange) bool {
	budget, peak := &s.reactor.Memory.Requests, decodeCopies*len(x.body)
	return budget.Transient(peak) || !s.conn.LoggedIn() || s.checkMemory(x, min(peak, budget.EstimateMax()))
}

// checkMemory reports whether cost bytes are available and no earlier request gets memory
// first. Otherwise, it queues the exchange.
func (s *session) checkMemory(x *exchange, cost int) bool {
	if !s.canReserve(cost) || !x.waited && s.reactor.nextMemoryWait(s.conn.Principal) != nil {
		s.awaitMemory(x, cost)
		return false
	}
	return true
}

// canReserve reports whether there is memory for a request now.
func (s *session) canReserve(cost int) bool {
	return s.reactor.Memory.Requests.Fits(s.conn.MemoryPrincipal(), cost)
}

func (r *reactor) endReservation(x *exchange) {
	if x.memory.Large() {
		r.reservations--
	}
	r.Memory.Requests.Release(&x.memory)
}

// reserve reserves memory for the oldest request, and reports whether it can be served now. If not,
// the request is retried when there is room. If the request can never fit, the connection is
// closed.
func (s *session) reserve(x *exchange, cost int) bool {
	switch limit := s.reactor.ReservationMax(); {
	case !s.conn.LoggedIn(): // unauthenticated clients have their own small limit
		return true
	case s.reactor.Memory.Requests.ReserveSmall(&x.memory, cost):
		return true
	case cost > limit:
		s.end("the request has too many items", proto.CodeFrameTooLarge.Errorf(
			"api %d: serving the request needs about %d bytes, but the limit is %d: send fewer items at a time, or raise memory.limit",
			x.api, cost, limit))
		return false
	case !s.checkMemory(x, cost):
		return false
	case !s.conn.Reserve(&s.reactor.Memory.Requests, &x.memory, cost): // another thread was faster
		s.awaitMemory(x, cost)
		return false
	case x.memory.Large():
		s.reactor.reservations++
	}
	return true
}

// memoryWait holds up a connection's requests until there is memory for the oldest. A principal's
// requests get memory in order, so that smaller ones cannot starve a large one (but see nextMemoryWait). Each principal has
// its own queue, so that one that has used up its share does not block the others.
type memoryWait struct {
	session   *session
	exchange  *exchange
	cost      int
	deadline  int64 // Reactor.Uptime
	principal *netio.Principal
	element   *list.Element
}

func (s *session) awaitMemory(x *exchange, cost int) {
	r := s.reactor
	w := &memoryWait{session: s, exchange: x, cost: cost, principal: s.conn.Principal,
		deadline: r.Uptime() + r.settings.RequestTimeout}
	if r.memoryWaits[w.principal] == nil {
		r.memoryWaits[w.principal] = list.New()
	}
	if s.call = w; x.waited { // it has already waited once, so it keeps its position
		w.element = r.memoryWaits[w.principal].PushFront(w)
	} else {
		w.element = r.memoryWaits[w.principal].PushBack(w)
	}
}

func (w *memoryWait) resume() {
	switch s := w.session; {
	case s.canReserve(w.cost) && s.reactor.nextMemoryWait(w.principal) == w:
		w.exchange.waited, s.call = true, nil
		w.drop()
	case s.reactor.Uptime() >= w.deadline:
		s.end("the request timed out waiting for memory", proto.CodeOverloaded.Errorf(
			"api %d: the memory reserved for large requests is in use: send fewer large requests at a time, or raise memory.limit",
			w.exchange.api))
	}
}

func (*memoryWait) handleResponse(core.ShardID, int, *mail.Response) {}

func (w *memoryWait) drop() {
	r := w.session.reactor
	queue := r.memoryWaits[w.principal]
	if queue.Remove(w.element); queue.Len() == 0 {
		delete(r.memoryWaits, w.principal)
	}
	if r.Uptime() < w.deadline { // many requests can time out in one tick, which retries the others anyway
		r.wakeMemoryWait(w.principal)
	}
}

// nextMemoryWait returns the request of a principal that gets memory next, or nil. If no request has a
// reservation, it skips waiting requests that don't fit, because no memory is about to be released for them.
func (r *reactor) nextMemoryWait(p *netio.Principal) *memoryWait {
	queue := r.memoryWaits[p]
	if queue == nil {
		return nil
	}
	for e := queue.Front(); e != nil; e = e.Next() {
		if w := e.Value.(*memoryWait); r.reservations > 0 || w.session.canReserve(w.cost) {
			return w
		}
	}
	return nil
}

// wakeMemoryWait lets a principal's next waiting request try again before the next tick.
func (r *reactor) wakeMemoryWait(p *netio.Principal) {
	if w := r.nextMemoryWait(p); w != nil {
		w.session.conn.AwaitTurn()
	}
}

// releaseJoin ends the reservation of a JoinGroup request that is waiting for a rebalance. That can
// take minutes, and the other members may need the memory to commit and rejoin. The coordinator has
// accepted the member by now, and counts it toward its own limit.
func (s *session) releaseJoin() {
	if x := *s.exchanges.Front(); x.join != nil && (x.join.Released() || s.reactor.Now()-x.received >= joinReservedTime) {
		s.reactor.endReservation(x)
	}
}

// chargeResponse counts memory that the oldest exchange has gathered for its response.
func (s *session) chargeResponse(bytes int) {
	if bytes > 0 && !s.ended {
		x := *s.exchanges.Front()
		if !x.memory.Large() {
			s.reactor.reservations++
		}
		s.reactor.Memory.Requests.Charge(&x.memory, s.conn.MemoryPrincipal(), bytes)
	}
}

// responseBytes estimates the memory of a shard's response. It returns 0 for responses that the
// request's own cost already covers.
func responseBytes(body any) (bytes int) {
	const memberBytes, offsetBytes, groupBytes, nameBytes = 512, 256, 128, 64
	switch body := body.(type) {
	case *proto.CreateTopicResponse:
		return createdTopicBytes
	case *mail.GroupOffsets:
		for i := 0; body.Op == mail.OffsetsFetchAll && i < len(body.Offsets); i++ {
			bytes += offsetBytes + len(body.Offsets[i].Metadata)
		}
	case *mail.WideJoin:
		return body.Bytes
	case []mail.ProducerState:
		return listedBytes * len(body)
	case []kmsg.ListGroupsResponseGroup:
		for i := range body {
			bytes += groupBytes + len(body[i].Group)
		}
	case *kmsg.DescribeGroupsResponseGroup:
		for _, m := range body.Members {
			bytes += memberBytes + len(m.ProtocolMetadata) + len(m.MemberAssignment)
		}
	case *kmsg.ConsumerGroupDescribeResponseGroup:
		for _, m := range body.Members {
			bytes += memberBytes + nameBytes*len(m.SubscribedTopics) + groupBytes*len(m.Assignment.TopicPartitions)
		}
	}
	return bytes
}

// responseFull reports whether the oldest exchange must not ask for another group,
// transaction or list of producers, because its response has reached the limit. Clients retry only
// the items that failed.
func (s *session) responseFull(q *mail.Request) bool {
	return (q.Kind == mail.RequestGroup || hasLargeResponse(q)) && s.responseTooLarge() &&
		(*s.exchanges.Front()).api != apiListGroups
}

// responseTooLarge reports whether the oldest exchange has more memory than one request may have.
func (s *session) responseTooLarge() bool {
	return !s.ended && (*s.exchanges.Front()).memory.Bytes() > s.reactor.ReservationMax()
}

// hasLargeResponse reports whether a shard may respond to q with thousands of items.
func hasLargeResponse(q *mail.Request) bool {
	return q.Kind == mail.RequestProducers || q.Kind == mail.RequestTransaction
}
