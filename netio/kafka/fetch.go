package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// readBytesMin is the minimum read size per partition in a Fetch of many partitions.
	readBytesMin = 64 << 10

	// fetchPartsKeep is the number of partitions up to which a Fetch's slices are always kept for the
	// next Fetch.
	fetchPartsKeep = 8
	// headBytesKeep is the capacity of fetch.heads that is kept for each partition.
	headBytesKeep = 256

	// watchesPerRound is the number of unknown parts at which a wide Fetch has them watched before it
	// looks at more. It keeps the turns of the reactor and the shards short.
	watchesPerRound = 512

	// itemsPerTimeCheck is how many partitions are handled between two readings of the clock.
	itemsPerTimeCheck = 32
)

// fetch is the Fetch request being served. It responds when its partitions together have the
// requested minimum bytes, when one of them has enough to reach its own limit, when one of them
// fails, or when the wait is over:
//
//	one partition    the shard waits, and then reads
//	several          watches count the available bytes (watch.go); when there are enough,
//	                 each shard gets one request to read its partitions (fetch_set.go)
//
// Records are held until the response is complete, because it starts with its size. A response is
// therefore limited to the bytes that the shards lend to one connection. No records are held
// during the wait.
//
// An incremental Fetch has parts only for the partitions that may have changed, and gains more while it
// waits (fetch_session.go).
//
// Invariants: unknown counts the routed parts in partUnknown, which are all in parts[asked:routed], and
// available is the sum over all parts.
type fetch struct {
	session *session
	header  header
	number  uint32 // of the exchange
	serial  uint64 // counts the connection's fetches

	fetchTerms
	sessionID   int32 // 0 if the Fetch has no session, or has lost it
	incremental bool
	code        code // an error of the session
	alone       bool // the client reads only one partition

	stage      fetchStage
	slice      netio.TimeSlice
	items      uint // handled so far, in any stage
	in         fetchDecoder
	topic      topicRef // that addPart uses
	authorized authorizedTopic
	topicAdded bool // it is the last of topics

	// The numbers of parts that have passed each step.
	charged, routed, asked, settled, written int

	topics []fetchTopic
	parts  []fetchPart
	sets   []mail.FetchSet // by shard

	unknown   int
	available int
	inFlight  int // sets and parts that shards have yet to respond to

	bytesRead int
	bytesMax  int
	// The largest first batch that this Fetch and the previous one have read.
	largest, largestBefore int

	wait     int64
	deadline int64 // end of the wait, in Reactor.Uptime
	pollAt   int64 // Reactor.Uptime of the next poll, if the connection has no watches
	timerSet bool
	due      bool // the wait is over
	lastRead bool // records that arrive from now on are left for the next Fetch
	skipped  bool // a shard had no room for a part with records

	moved      core.PartitionID // the last partition that a shard rejected because it was moving
	throttleMs uint32

	heads         []byte // the encoded response without its records
	splices       []splice
	hints         hintWriter
	omittedTopics int
}

type fetchStage uint8

const (
	fetchDecoding fetchStage = iota
	fetchWaiting
	// fetchResponding means that the parts no longer change.
	fetchResponding
)

// fetchTopic is a run of parts that have the same topic.
type fetchTopic struct {
	topicRef
	parts int // that the response has yet to list
	begun bool
}

type partState uint8

const (
	// partUnknown means that no watch covers the part, so its shard must be asked.
	partUnknown partState = iota
	partAsked
	partWatched
	// partDone means that the partition has returned records, an error or a redirect.
	partDone
)

type fetchPart struct {
	partition *core.TopicPartition
	fetchPosition
	number    int32
	state     partState
	omitted   bool  // from an incremental response
	topic     int32 // index in fetch.topics
	slot      int32 // index in fetchSession.partitions, or 0
	watch     int32 // index in watches.all
	available int32 // bytes that count toward the minimum

	follower   bool        // the client reads from this node as a follower
	preferred  core.NodeID // the replica to redirect the client to, once its offset proves valid
	redirected bool
	hint       leaderHint

	code    code
	bounds  logBounds
	shard   core.ShardID
	batches *mail.Batches
}

// logBounds holds the offsets that a Fetch response reports for a partition.
type logBounds struct{ start, stable, highWatermark core.Offset }

var unknownBounds = logBounds{-1, -1, -1}

func responseBounds(a *mail.Response) logBounds {
	return logBounds{a.LogStartOffset, a.HighWatermark, a.HighWatermark + a.Blocked}
}

func partBounds(p *mail.FetchPart) logBounds {
	return logBounds{p.LogStartOffset, p.HighWatermark, p.HighWatermark + p.Blocked}
}

var _ call = (*fetch)(nil)

// begin starts serving a Fetch request.
func (f *fetch) begin(x *exchange) {
	s := f.session
	s.watches.expire()
	f.decodeHead(x)
	s.call = f // from here on, dropping the watches leaves the parts alone
	if !s.consuming {
		s.consuming = true
		s.reactor.Stats.Consumers++
	}
	f.resume()
}

// yields counts an item of work, and reports whether the Fetch must continue in the next turn.
func (f *fetch) yields() bool {
	f.items++
	return f.items%itemsPerTimeCheck == 0 && f.session.conn.Yield(&f.slice)
}

// charge reserves memory for new parts, and for their watches and session entries. It returns false if the
// connection is closed.
func (f *fetch) charge() bool {
	s := f.session
	if added := len(f.parts) - f.charged; added > 0 {
		f.charged = len(f.parts)
		if s.holdFor(*s.exchanges.Front(), entryBytes*added); s.ended {
			return false
		}
		s.watches.charge()
	}
	s.chargeFetchSession()
	return true
}

// prepare takes the session's pending partitions, and finds a replica and a watch for each new part. It
// returns false if the Fetch must wait for a turn or for the shards, or if the connection is closed.
func (f *fetch) prepare(serving bool) bool {
	s := f.session
	for f.routed < len(f.parts) || f.hasPending() {
		if f.routed == len(f.parts) {
			f.takePending()
		}
		if f.routed < len(f.parts) {
			p := &f.parts[f.routed]
			if f.routed++; p.state == partUnknown {
				f.route(p)
			}
			if p.state == partUnknown && !f.useWatch(p) {
				f.unknown++
			}
		}
		if f.unknown >= watchesPerRound && serving && f.wait > 0 && !s.watches.polling {
			if f.charge() {
				f.askShards(false)
			}
			return false
		}
		if f.yields() {
			f.charge()
			return false
		}
	}
	return f.charge()
}

// fail ends a part with an error. Overload and timeouts are reported as an empty result, because
// clients do not expect those errors in a Fetch response.
func (f *fetch) fail(p *fetchPart, e *proto.Error) {
	p.state, f.due = partDone, true
	if p.follower && e.Code == proto.CodeNotLeader && p.partition.Leader != 0 && fetchHint(p, e) == (leaderHint{}) {
		// After NOT_LEADER_OR_FOLLOWER, librdkafka 2.0 keeps asking this follower for minutes, unless
		// the leader has changed.
		p.preferred, p.redirected = p.partition.Leader, true
		return
	}
	f.session.reactor.Stats.Fail(e.Code)
	if e.Code == proto.CodeOverloaded || e.Code == proto.CodeTimedOut {
		f.throttleMs = max(f.throttleMs, e.WaitMs)
		return
	}
	p.code, p.hint = codeOf(e), fetchHint(p, e)
}

// resume continues to decode the request, asks the shards, responds, or keeps waiting.
func (f *fetch) resume() {
	r := f.session.reactor
	serving := r.Phase() == netio.Serving
	f.slice = netio.TimeSlice{}
	switch {
	case f.stage == fetchResponding:
		f.finish()
		return
	case f.stage == fetchDecoding && !f.decode(), serving && f.inFlight > 0, !f.prepare(serving):
		return
	case !serving:
		f.finish() // the awaited records may never arrive
		return
	}
	polling := f.session.watches.polling
	if polling {
		f.poll()
	}
	f.due = f.due || r.Uptime() >= f.deadline
	enough := f.due || f.available >= f.bytesMin
	switch {
	case f.unknown > 0 && r.Moving(f.moved):
		f.session.conn.AwaitTurn()
	case f.unknown > 0 && f.single():
		f.readSingle()
	case f.unknown > 0:
		f.askShards(enough || f.bytesMin <= proto.BatchHeaderBytes) // any batch reaches such a minimum
	case enough && f.available > 0 && (!f.lastRead || f.skipped && f.hasRoom()):
		f.askShards(true)
	case f.due:
		f.finish()
	case f.available > 0 && !f.timerSet && !polling:
		f.setTimer()
	}
}

// single reports whether the Fetch reads just one partition.
func (f *fetch) single() bool { return f.alone && len(f.parts) == 1 && f.parts[0].preferred == 0 }

// readSingle lets the shard of the only partition wait for records and read them.
func (f *fetch) readSingle() {
	s, p := f.session, &f.parts[0]
	limit := min(p.bytesMax, f.bytesMax)
	q := f.request(mail.RequestFetch, 0)
	q.Partition, q.LeaderEpoch, q.LastEpoch, q.Offset = p.partition.ID, p.leaderEpoch(), -1, p.offset
	q.BytesMax, q.BytesMin, q.Wait = uint32(limit), uint32(min(f.bytesMin, limit)), f.wait
	if !s.conn.TrySubmit(s.reactor.Shard(q.Partition), &q) {
		s.conn.AwaitTurn()
		return
	}
	p.state, f.unknown, f.inFlight = partAsked, 0, 1
}

// request returns a shard request with the fields that all requests of a Fetch share.
func (f *fetch) request(kind mail.RequestKind, part int) mail.Request {
	r := f.session.reactor
	return mail.Request{Kind: kind, ID: requestID(f.number, part), Received: r.Now(),
		RecordsMax: uint32(r.settings.FetchRecordsMax), Gaps: gapsFor(f.header.version),
		Uncommitted: f.uncommitted}
}

// setTimer has a shard end the wait on time, because records are waiting for it. The reactor's own
// tick can be 100 ms late.
func (f *fetch) setTimer() {
	s := f.session
	q := f.request(mail.RequestTimer, 0)
	q.Wait = f.deadline - s.reactor.Uptime()
	f.timerSet = s.conn.TrySubmit(s.reactor.Shard(f.parts[0].partition.ID), &q)
}

// handleResponse handles a shard's response.
func (f *fetch) handleResponse(shard core.ShardID, part int, a *mail.Response) {
	switch {
	case a.Kind == mail.ResponseTimer:
		f.due = true
	case a.Kind == mail.ResponseFetchSet:
		f.storeSet(shard)
	case a.Err == mail.ErrMoved:
		f.inFlight--
		f.parts[part].state, f.moved = partUnknown, f.parts[part].partition.ID
		f.unknown, f.asked = f.unknown+1, 0
	case a.Err != nil:
		f.inFlight--
		f.session.readFailed(f.topics[f.parts[part].topic].topicRef, a.Err)
		f.fail(&f.parts[part], a.Err)
	default:
		core.Assert(!a.More, "a FETCH must get each partition's data in a single response")
		f.inFlight--
		f.parts[part].bounds = responseBounds(a)
		f.storeBatches(&f.parts[part], shard, a.Batches)
	}
	f.resume()
}

// storeBatches ends a part with the batches that were read for it, which may be nil.
func (f *fetch) storeBatches(p *fetchPart, shard core.ShardID, batches *mail.Batches) {
	p.state, f.due, f.lastRead = partDone, true, true
	if batches != nil {
		first, _, _ := proto.NextBatch(batches.Slices[0])
		p.shard, p.batches, batches.Next = shard, batches, nil
		f.bytesRead, f.largest = f.bytesRead+batches.Bytes, max(f.largest, len(first))
		if conn := f.session.conn; conn.HasFailedReads() {
			conn.ReadResumed(f.topics[p.topic].id, f.topics[p.topic].name)
		}
	}
}

// shrink frees the slices that are kept for the next Fetch, unless they are small or the
// connection's watches account for their memory.
func (f *fetch) shrink() {
	clear(f.topics) // the names of unknown topics can be long
	f.topic, f.authorized, f.hints = topicRef{}, authorizedTopic{}, hintWriter{}

	// A slice that has grown by appending can have a little more than twice the capacity that it needs.
	keep := max(fetchPartsKeep, 3*len(f.session.watches.all))
	if cap(f.parts) > keep || cap(f.heads) > keep*headBytesKeep {
		f.parts, f.topics, f.sets, f.heads, f.splices = nil, nil, nil, nil, nil
	}
}

// drop releases the batches that the fetch has read, handing each back to the shard that owns it.
func (f *fetch) drop() {
	for i := range f.parts {
		p := &f.parts[i]
		f.session.reactor.Return(p.shard, p.batches)
		p.batches = nil
	}
}
