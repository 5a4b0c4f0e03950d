package kafka

import (
	"math"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// A request with one of these session epochs is a full Fetch, which lists all its partitions.
	epochNoSession  = -1
	epochNewSession = 0

	// sessionPartitionBytes covers a sessionPartition and its index entry, with their spare capacity.
	sessionPartitionBytes = 320
)

// The first entries of fetchSession.partitions are the heads of its circular lists.
const (
	quietList int32 = iota
	pendingList
	freeList
	sessionLists
)

// fetchSession remembers a consumer's partitions, so that an incremental Fetch and its response list only
// those that have changed (KIP-227). A connection has at most one, which ends with it.
//
// An incremental Fetch takes its parts from the pending list, and treats them like those of a full Fetch.
// It ignores the quiet list.
//
// Invariant: a partition is quiet only if it is a part of the current Fetch, or if a watch covers it, it has
// no records, and the client knows its bounds. The watch's next signal makes it pending.
type fetchSession struct {
	id    int32 // 0 if there is no session
	epoch int32 // of the next request
	byID  bool  // the client identifies topics by ID
	terms fetchTerms

	partitions []sessionPartition
	index      map[partitionKey]int32 // into partitions
	nameBytes  int
	memory     memory.Reservation // for the largest size that the session has had
}

// fetchTerms is what a part's result depends on, apart from its partition's log and its own fields. A change
// makes all partitions pending.
type fetchTerms struct {
	metadata    uint64 // the view's epoch
	permissions *access.Permissions
	rack        string
	bytesMin    int
	uncommitted bool
}

// topicRef is a topic as the client identifies it, by name or by ID. It need not exist.
type topicRef struct {
	name string
	id   core.TopicID
}

type partitionKey struct {
	topic  topicRef
	number int32
}

// fetchPosition is what a request says about a partition.
type fetchPosition struct {
	offset   core.Offset
	bytesMax int
	epoch    int32 // leader epoch according to the client
}

type sessionPartition struct {
	key partitionKey
	fetchPosition
	sent           logBounds // in the last response that listed the partition
	fetch          uint64    // serial of the last Fetch that had it as a part
	previous, next int32
	used           bool
	pending        bool // may be false for a partition that wakeAll has moved
}

// openSession applies a request's session ID and epoch.
func (f *fetch) openSession(id, epoch int32) {
	s := f.session
	c, byID := &s.fetchSession, f.header.version >= fetchTopicIDVersion
	if epoch == epochNewSession || epoch == epochNoSession && id == c.id {
		s.closeFetchSession()
	}
	f.incremental = epoch != epochNewSession && epoch != epochNoSession
	switch {
	case epoch == epochNoSession:
		c.wakeAll() // this Fetch may move the session's watches
	case epoch == epochNewSession && s.watches.polling:
	case epoch == epochNewSession:
		s.reactor.fetchSessionID = nextPositive(s.reactor.fetchSessionID)
		*c = fetchSession{id: s.reactor.fetchSessionID, epoch: 1, byID: byID, index: make(map[partitionKey]int32)}
		for list := range sessionLists {
			c.partitions = append(c.partitions, sessionPartition{previous: list, next: list})
		}
		f.sessionID = c.id
	case c.id == 0 || id != c.id:
		f.code = codeFetchSessionNotFound
	case epoch != c.epoch:
		f.code = codeInvalidFetchSessionEpoch
	case byID != c.byID:
		f.code = codeFetchSessionTopicID
	default:
		f.sessionID, c.epoch = id, nextPositive(epoch)
	}
}

func nextPositive(n int32) int32 { return n%math.MaxInt32 + 1 }

// closeFetchSession frees the session. An incremental Fetch that is using it fails, which makes the client
// ask for a new session. A full Fetch succeeds with the session ID 0, as it does when Kafka's cache is full.
func (s *session) closeFetchSession() {
	s.reactor.Memory.KafkaWatches.Release(&s.fetchSession.memory)
	s.fetchSession = fetchSession{}
	f := &s.fetch
	if f.incremental && f.sessionID != 0 {
		f.code, f.due = codeFetchSessionNotFound, true
	}
	f.sessionID = 0
}

// chargeFetchSession reserves memory for new partitions. If there is none, it closes the session.
func (s *session) chargeFetchSession() {
	c := &s.fetchSession
	more := sessionPartitionBytes*len(c.partitions) + c.nameBytes - c.memory.Bytes()
	if more > 0 && !s.conn.Reserve(&s.reactor.Memory.KafkaWatches, &c.memory, more) {
		s.closeFetchSession()
	}
}

// oversized reports whether most of the session's memory is for partitions that it has forgotten.
func (c *fetchSession) oversized() bool { return len(c.partitions) > 4*(len(c.index)+fetchPartsKeep) }

// put adds or updates a partition, makes it pending, and returns its index.
func (c *fetchSession) put(key partitionKey, position fetchPosition) int32 {
	i, known := c.index[key]
	if !known {
		if i = c.partitions[freeList].next; i == freeList {
			i = int32(len(c.partitions))
			c.partitions = append(c.partitions, sessionPartition{previous: i, next: i})
		}
		m := &c.partitions[i]
		m.key, m.sent, m.fetch, m.used = key, unknownBounds, 0, true
		c.index[key], c.nameBytes = i, c.nameBytes+len(key.topic.name)
	}
	c.partitions[i].fetchPosition = position
	c.wake(i)
	return i
}

// forget removes a partition, if the session has it.
func (c *fetchSession) forget(key partitionKey) {
	if i, known := c.index[key]; known {
		delete(c.index, key)
		c.nameBytes -= len(key.topic.name)
		c.partitions[i].key, c.partitions[i].used = partitionKey{}, false
		c.move(i, freeList)
	}
}

// move puts a partition at the end of a list.
func (c *fetchSession) move(i, list int32) {
	all, m := c.partitions, &c.partitions[i]
	all[m.previous].next, all[m.next].previous = m.next, m.previous
	m.previous, m.next, m.pending = all[list].previous, list, list == pendingList
	all[m.previous].next, all[list].previous = i, i
}

// wake makes a partition pending. The index may be from an old watch, because waking the wrong partition
// is harmless.
func (c *fetchSession) wake(i int32) {
	if int(i) < len(c.partitions) && c.partitions[i].used && !c.partitions[i].pending {
		c.move(i, pendingList)
	}
}

// hasQuiet reports whether there is a session with a quiet partition.
func (c *fetchSession) hasQuiet() bool { return c.id != 0 && c.partitions[quietList].next != quietList }

// wakeAll makes all partitions pending, in constant time.
func (c *fetchSession) wakeAll() {
	if !c.hasQuiet() {
		return
	}
	all := c.partitions
	first, last, tail := all[quietList].next, all[quietList].previous, all[pendingList].previous
	all[tail].next, all[first].previous = first, tail
	all[last].next, all[pendingList].previous = pendingList, last
	all[quietList].next, all[quietList].previous = quietList, quietList
}

// take makes a partition a part of a Fetch. It returns false if it already is one.
func (c *fetchSession) take(i int32, serial uint64) bool {
	c.move(i, quietList)
	first := c.partitions[i].fetch != serial
	c.partitions[i].fetch = serial
	return first
}

// hasPending reports whether the Fetch should take a partition from the pending list.
func (f *fetch) hasPending() bool {
	return f.incremental && f.sessionID != 0 && !f.lastRead &&
		f.session.fetchSession.partitions[pendingList].next != pendingList
}

// takePending adds the first pending partition to the Fetch.
func (f *fetch) takePending() {
	s := f.session
	c := &s.fetchSession
	i := c.partitions[pendingList].next
	if !c.take(i, f.serial) {
		return
	}
	m := &c.partitions[i]
	switch ref := m.key.topic; {
	case f.topicAdded && ref == f.topic: // it was authorized for the previous part
	case c.byID:
		f.topic, f.authorized, f.topicAdded = ref, s.topicByID(ref.id, proto.RightConsume), false
	default:
		f.topic, f.authorized, f.topicAdded = ref, s.topic(ref.name, proto.RightConsume), false
	}
	f.addPart(m.key.number, m.fetchPosition, i)
}

// settle records a part's result in the session, and leaves the part out of an incremental response if the
// client knows that result.
func (f *fetch) settle(p *fetchPart) {
	c := &f.session.fetchSession
	m := &c.partitions[p.slot]
	if p.state != partWatched || p.available > 0 || f.coveringWatch(p) == nil {
		c.wake(p.slot)
	}
	if f.incremental && p.code == codeNone && !p.redirected && p.batches == nil && p.bounds == m.sent {
		p.omitted = true
		t := &f.topics[p.topic]
		if t.parts--; t.parts == 0 {
			f.omittedTopics++
		}
	}
	if m.sent = p.bounds; p.code != codeNone {
		m.sent = unknownBounds // so that the client learns when the error has ended
	}
}
