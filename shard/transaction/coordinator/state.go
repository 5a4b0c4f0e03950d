package coordinator

import (
	"container/list"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// state is everything that a coordinator derives from its log.
//
// Invariants: byKey, byName and sorted hold the same IDs; byProducer holds those that have a
// producer ID; byIntent holds the intents of all open and unfinished transactions; bytes is the
// size of all IDs in a snapshot, plus room for the decision of each open transaction.
type state struct {
	counter    int64 // of the next producer ID
	byKey      map[int64]*identity
	byName     map[string]*identity
	byProducer map[core.ProducerID]*identity
	byIntent   map[intentKey]*transaction
	sorted     []*identity // by name
	bytes      int
	history    history
	idMemory   int // the sum of idMemoryBytes over all IDs

	forgottenCommits commitSet
	resumables       resumables
	finishedOffsets  finishedOffsets
}

// identity is a transactional ID.
type identity struct {
	key     int64 // stands for the name in log entries
	name    string
	client  string
	timeout time.Duration
	status
	open       *transaction
	unfinished []*transaction // decided, oldest first

	// The rest is used only while the coordinator serves, and is never stored.
	control, offsets binding
	parked           []*call
	use              *list.Element // in Coordinator.byUse[class]
	class            useClass
	expectedJoins    int32    // the number of intents in its previous transaction
	session          *session // nil unless a connection uses the ID
	inSession        *list.Element
	owner            string // the principal that last used it, or ""
}

// status is the part of an ID that changes with every transaction.
type status struct {
	// producer is zero if the log has lost history since the last InitProducerId.
	producer core.Producer
	// previous may ask for the current producer with InitProducerId.
	previous core.Producer
	// explicit is set once the epoch has seen AddPartitionsToTxn or AddOffsetsToTxn.
	explicit bool
	number   int32 // transactions that have ended in this epoch
	ended    uint8 // transactions that the ID has ended, counted up to 2
	usedAt   int64 // a port.Shard.Stamp
	last     outcome
}

// outcome is how an ID's last transaction ended.
type outcome struct {
	ending ending
	of     core.Producer
	next   core.Producer // zero if InitProducerId ended the transaction
}

// ending is why a transaction ended. The numbers are stored.
type ending uint8

const (
	notEnded ending = iota
	committed
	abortedByClient
	abortedByTimeout
	abortedByInit
	abortedByOperator // also by deleting one of its topics
	abortedByDisconnect
	abortedByLostHistory
	endings
)

// surprises reports whether a client may still expect to commit a transaction that has ended this way.
func (how ending) surprises() bool {
	return how == abortedByTimeout || how == abortedByOperator || how == abortedByLostHistory
}

// transaction is an open transaction, or a decided one whose markers are not all committed.
type transaction struct {
	id        *identity
	serial    uint32 // unique among the ID's open and unfinished transactions
	producer  core.Producer
	startedAt int64 // a port.Shard.Stamp
	ending    ending
	added     map[core.PartitionID]struct{} // by AddPartitionsToTxn; nil once decided
	intents   []intent

	// The rest is used only while the coordinator serves, and is never stored.
	coordinator *Coordinator
	timer       port.Timer
	deadline    int64                    // monotonic
	searches    int                      // in a row that have not found its connection; see orphanSearch
	markers     map[core.PartitionID]int // how many each partition has yet to acknowledge
}

// intentKey identifies an intent among those of all partitions.
type intentKey struct {
	partition core.PartitionID
	id        core.IntentID
}

// intent is a registered intent.
type intent struct {
	intentKey
	kind  core.IntentKind
	first core.Offset // of a run, or -1
}

func newState() state {
	return state{byKey: make(map[int64]*identity), byName: make(map[string]*identity),
		byProducer: make(map[core.ProducerID]*identity), byIntent: make(map[intentKey]*transaction)}
}

// search returns the position of a name in sorted, and whether the name is there.
func (s *state) search(name string) (int, bool) {
	return slices.BinarySearchFunc(s.sorted, name, func(id *identity, name string) int {
		return strings.Compare(id.name, name)
	})
}

func (s *state) create(key int64, name string) *identity {
	id := &identity{key: key, name: name}
	s.resumables.remove(name)
	at, _ := s.search(name)
	s.byKey[key], s.byName[name], s.sorted = id, id, slices.Insert(s.sorted, at, id)
	s.bytes += identityBytes + len(name)
	s.idMemory += idMemoryBytes(name, "")
	return id
}

func (s *state) forget(id *identity) {
	for t := range id.transactions {
		s.drop(t)
	}
	s.setStatus(id, status{})
	delete(s.byKey, id.key)
	delete(s.byName, id.name)
	at, _ := s.search(id.name)
	s.sorted = core.ShrinkSlice(slices.Delete(s.sorted, at, at+1))
	s.bytes -= identityBytes + len(id.name) + len(id.client)
	s.idMemory -= idMemoryBytes(id.name, id.client)
}

func (s *state) setStatus(id *identity, to status) {
	if id.producer.ID != to.producer.ID {
		delete(s.byProducer, id.producer.ID)
		if to.producer.ID != 0 {
			s.byProducer[to.producer.ID] = id
		}
	}
	id.status = to
}

// decide ends the open transaction. One without intents is finished at once.
func (s *state) decide(id *identity, how ending) {
	t := id.open
	s.bytes -= len(t.added) * addEntryBytes
	id.open, t.ending, t.added = nil, how, nil
	if len(t.intents) == 0 {
		s.drop(t)
		return
	}
	id.unfinished = append(id.unfinished, t)
}

// drop releases a transaction's intents and space. The caller removes it from its ID.
func (s *state) drop(t *transaction) {
	for i := range t.intents {
		delete(s.byIntent, t.intents[i].intentKey)
	}
	s.bytes -= transactionBytes + len(t.added)*addEntryBytes + len(t.intents)*intentEntryBytes
}

// transactions iterates over an ID's unfinished transactions, and then its open one.
func (id *identity) transactions(yield func(*transaction) bool) {
	for _, t := range id.unfinished {
		if !yield(t) {
			return
		}
	}
	if id.open != nil {
		yield(id.open)
	}
}

// idle reports whether the ID has no open or unfinished transaction.
func (id *identity) idle() bool { return id.open == nil && len(id.unfinished) == 0 }

// recognizes reports whether a producer ID belongs, or recently belonged, to this ID.
func (id *identity) recognizes(p core.ProducerID) bool {
	return p.Transactional() && (p == id.producer.ID || p == id.previous.ID || p == id.last.of.ID)
}

// The counter of producer IDs has 42 bits. Each era (see port.EraCounter) starts a billion values
// after the one before.
const (
	countersPerEra = 1 << 30
	eraMax         = 1<<42/countersPerEra - 1
)

// Restored is called when the log may have lost committed entries. The lost entries may have
// allocated producer IDs, raised epochs and ended transactions, so no producer can continue.
func (s *state) Restored(era int64) {
	s.counter = max(s.counter, min(era, eraMax)*countersPerEra)
	s.history.loss, s.resumables = lossNone, nil
	for _, id := range s.sorted {
		retired := status{ended: id.ended, usedAt: id.usedAt}
		if id.open != nil {
			s.decide(id, abortedByLostHistory)
			retired.last.ending = abortedByLostHistory
		}
		s.setStatus(id, retired)
	}
}
