package kafka

import (
	"bytes"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// fieldsBytesMax limits the fields that are parsed in one piece: a request header, or the
	// fields before a batch.
	fieldsBytesMax = 4 << 10

	// requestBytesMax limits a buffered request. Package kmsg allocates up to 100 bytes for every
	// item that a request announces, before reading them.
	requestBytesMax = 256 << 10
	// fetchBytesMax limits a Fetch request, which is parsed by hand. It allows tens of thousands of
	// partitions.
	fetchBytesMax = 1 << 20
	// produceBytesMax limits a Produce request, whose batches are streamed. It matches Kafka's
	// limit.
	produceBytesMax = 100 << 20

	// pooledBodiesMax is how many of a connection's queued requests keep their pooled buffers.
	// Further requests are copied out of the buffer, because the memory budget counts only the
	// request's size, and the buffer can be far larger.
	pooledBodiesMax = 4

	// requestBytesPerSecondMin is the minimum average rate at which a request must arrive.
	requestBytesPerSecondMin = 4 << 10
)

// phase is the parser's state: the part of a request that the next byte belongs to.
type phase uint8

const (
	// phaseHeader is the size of a request and its header.
	phaseHeader phase = iota
	// phaseBody is the body of a buffered request.
	phaseBody
	// phaseProduce is a Produce request up to its topics, and phaseFields is the fields between its
	// batches.
	phaseProduce
	phaseFields
	// phaseBatch is a batch.
	phaseBatch
)

// parser splits a connection's input into requests. Produce is parsed as it streams in. Its batches
// go into slabs, and the fields around them are only a few bytes:
//
//	transactional id | acks | timeout | topics
//	    name | partitions
//	        number | length | batch ... | tags
//	    tags
//	tags
type parser struct {
	phase   phase
	header  header
	begun   int64  // Reactor.Uptime when the request began
	size    int    // of the request
	left    int    // unread bytes of the request
	partial []byte // start of fields that span reads; pooled
	body    []byte // pooled

	exchange   *exchange
	rejection  *proto.Error // rejects all batches of the request
	topicsLeft int
	topic      produceTopic
	partsLeft  int
	tags       int // tag sections before the next field

	batch        netio.Ingest
	to           netio.Destination
	batchLeft    int
	head         [proto.BatchHeaderBytes]byte // of the batch
	headBytes    int
	batchStarted bool // Ingest.Begin has been called for the batch
	skipping     bool // the batch was rejected; discard its rest
}

// midRequest reports whether a request has only partly arrived.
func (in *parser) midRequest() bool { return in.phase != phaseHeader || len(in.partial) > 0 }

// timeout returns how long the current request may take to arrive completely.
func (in *parser) timeout(settings *Settings) int64 {
	return settings.HandshakeTimeout + int64(in.size)*int64(time.Second)/requestBytesPerSecondMin
}

// drop releases the buffers of an unfinished request.
func (in *parser) drop(r *reactor) {
	in.batch.Drop()
	r.PutBuffer(in.partial)
	r.PutBuffer(in.body)
	in.partial, in.body, in.exchange = nil, nil, nil
}

// Receive handles incoming bytes.
func (s *session) Receive(b []byte) {
	in := &s.in
	// The loop also runs with no input left if the current request needs no more bytes to complete.
	for !s.ended && (len(b) > 0 || in.phase != phaseHeader && in.left == 0) {
		switch in.phase {
		case phaseBody:
			b = s.parseBody(b)
		case phaseBatch:
			b = s.parseBatch(b)
		default:
			b = s.parse(b)
		}
	}
	if !s.ended {
		s.advance()
	}
}

// parse reads the next fields, which are almost always complete in b.
func (s *session) parse(b []byte) []byte {
	in := &s.in
	if !in.midRequest() {
		in.begun = s.reactor.Uptime()
	}
	from, prior := b, len(in.partial)
	if prior > 0 {
		in.partial = append(in.partial, b[:min(len(b), fieldsBytesMax-prior)]...)
		from = in.partial
	}
	whole := len(from) >= fieldsBytesMax
	if in.phase != phaseHeader && len(from) >= in.left {
		from, whole = from[:in.left], true
	}
	phase := in.phase
	r := reader{b: from}
	switch phase {
	case phaseHeader:
		s.parseHeader(&r)
	case phaseProduce:
		s.parseProduce(&r)
	default:
		s.parseFields(&r)
	}
	switch {
	case s.ended:
		return nil
	case r.bad || r.short && whole:
		s.end("malformed request", nil)
		return nil
	case r.short:
		if prior == 0 {
			in.partial = append(s.reactor.GetBuffer(), b...)
		}
		return nil
	}
	if phase != phaseHeader {
		in.left -= r.at
	}
	if prior > 0 {
		s.reactor.PutBuffer(in.partial)
		in.partial = nil
	}
	return b[r.at-prior:]
}

// parseHeader reads the size and the header of a request.
func (s *session) parseHeader(r *reader) {
	if s.sasl.raw {
		s.parseRawHeader(r)
		return
	}
	in := &s.in
	size := int(r.i32())
	h := header{api: api(r.i16()), version: r.i16(), correlation: r.i32()}
	if r.short {
		return
	}
	known := specOf(h.api)
	if known == nil {
		s.rejectAPI(h, "unsupported request type")
		return
	}
	if !s.checkAuthenticated(h.api) {
		return
	}
	limit := requestBytesMax
	switch h.api {
	case apiProduce:
		limit = produceBytesMax
	case apiFetch:
		limit = fetchBytesMax
	case apiSyncGroup: // closing the leader's connection would make its group rebalance forever
		limit, h.truncated = produceBytesMax, size > s.reactor.rebalanceBytesMax()
	case apiJoinGroup:
		limit = s.reactor.rebalanceBytesMax()
	case apiMetadata, apiListOffsets, apiOffsetCommit, apiOffsetFetch, apiOffsetForLeaderEpoch,
		apiCreateTopics, apiDeleteTopics, apiCreatePartitions, apiDeleteRecords, apiDescribeConfigs,
		apiAlterConfigs, apiIncrementalAlterConfigs, apiDescribeLogDirs, apiAlterReassignments,
		apiListReassignments, apiDescribeTopicPartitions, apiAddPartitionsToTxn, apiTxnOffsetCommit,
		apiDescribeProducers, apiConsumerHeartbeat, apiShareHeartbeat, apiCreateACLs, apiDeleteACLs:
		limit = max(limit, s.reactor.settings.AdminBytesMax)
	}
	if !s.conn.LoggedIn() {
		limit = netio.LoginBytesMax
	}
	if size < 10 || size > limit {
		s.end("invalid request size", proto.CodeFrameTooLarge.Errorf(
			"api %d: the request is %d bytes, but must be 10 to %d", h.api, size, limit))
		return
	}
	// ApiVersions gets a response at any version, so that the client can negotiate one.
	unsupported := h.version < known.min || h.version > known.max
	if unsupported && h.api != apiVersions {
		s.rejectAPI(h, "unsupported request version")
		return
	}
	h.flexible = h.version >= known.flexible
	client := r.text(false, fieldsBytesMax)
	if !unsupported {
		r.tags(h.flexible)
	}
	if r.short || r.bad {
		return
	}
	in.header, in.size = h, size
	if in.left = size + 4 - r.at; in.left < 0 {
		r.bad = true
		return
	}
	if !s.sawRequest {
		s.sawRequest = true
		s.conn.Client.Name = strings.ToValidUTF8(string(client[:min(len(client),
			core.GroupNameBytesMax)]),
			"?")
	}
	s.reactor.Stats.FramesReceived++
	if h.api == apiProduce {
		in.phase = phaseProduce
		return
	}
	in.phase = phaseBody
}

// parseBody buffers the next piece of a request that is served only when complete.
func (s *session) parseBody(b []byte) []byte {
	in := &s.in
	if in.body == nil {
		in.body = s.reactor.GetBuffer()
	}
	n := min(len(b), in.left)
	kept := n
	if in.header.truncated {
		kept = min(n, fieldsBytesMax-len(in.body))
	}
	if !s.hold(kept) {
		return nil
	}
	in.body = append(in.body, b[:kept]...)
	in.left -= n
	if in.left == 0 {
		body := in.body
		in.body, in.phase = nil, phaseHeader
		if x := s.begin(in.header); x != nil {
			x.body, x.held = body, len(body)
			if s.exchanges.Len() > pooledBodiesMax {
				x.body = bytes.Clone(body)
				s.reactor.PutBuffer(body)
			}
		} else {
			s.reactor.PutBuffer(body)
		}
	}
	return b[n:]
}

func (s *session) rejectAPI(h header, why string) {
	s.end(why, proto.CodeUnsupportedVersion.Errorf("api %d, version %d", h.api, h.version))
}
