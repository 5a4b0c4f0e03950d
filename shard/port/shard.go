package port

import (
	"cmp"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// Shard provides the services that a shard's components share: time, timers, responses, messages to
// other shards, and memory.
type Shard struct {
	Options Options
	Ports   Ports
	store   *segment.Store // private, because parts reach a log only through its replica

	Now  int64 // monotonic, of this turn
	Wall int64 // nanoseconds since the Unix epoch, of this turn
	// Stamp is the timestamp that this turn writes to disk. The age of stored data is computed from
	// it. See Store.Stamp.
	Stamp int64
	// wallBase is the time that core.SteadyClock.Schedule gives for monotonic time 0, in
	// milliseconds.
	wallBase int64
	uptime   uptime

	Wheel    Wheel
	Response mail.Response               // passed by reference; a Response on the stack would escape
	outboxes []core.Queue[mail.Response] // per reactor, the responses that did not fit in its ring
	messages messages
	Memory   Memory
	Ledger   ledger.Ledger
	// Overfull is set if the current eviction began with more state than the node would ever admit.
	Overfull bool
	Cold     ColdReader
	Stats    Stats
	Work     int64 // the sum of the partitions' Work
	Stopping bool
	// InTransit is the partition that has left this shard or is about to reach it, and that no shard serves. It is
	// usually 0.
	InTransit core.PartitionID

	// MemoryTracked is set if the memory of a part may have changed since it was counted. Concurrent recoveries set it.
	MemoryTracked atomic.Bool
	// SawUnreadable is set once a read on this shard has found corrupt records. Until then, no
	// partition can have its Unreadable field set.
	SawUnreadable bool
	// transactionLossUntil is the monotonic time until which RecentTransactionLoss is true.
	transactionLossUntil int64
	// DeferError may take over an error response, to send it later with RejectNow. It is nil on a
	// standalone broker. It takes a copy, because otherwise every request would escape to the heap.
	DeferError func(mail.Request, *proto.Error) bool
	freeLists  []any // free lists, indexed by Pool

	connections map[connectionKey]*Connection
	unfinished  core.Queue[func() bool] // see RunInSlices; one for each ended subscription, and the queues' settings
	turn        int64                   // counts calls of BeginReads
	reads       int                     // bytes read in this turn
	readSlice   TimeSlice               // begins with the next read if it is zero

	heapSlabs heapSlabs

	// Scratch space, used by one call at a time.
	batch   Batch
	Entry   segment.Entry
	Records proto.RecordIterator
}

// Init initializes the shard. The store does not have to be started yet.
func (s *Shard) Init(store *segment.Store, ports Ports, options Options) {
	s.Options, s.Ports, s.store = options.withDefaults(), ports, store
	s.Ports.Log = cmp.Or(ports.Log, slog.New(slog.DiscardHandler))
	s.Ports.RemoteStatus = cmp.Or(ports.RemoteStatus, new(SharedRemoteStatus))
	s.Options.Metadata.NoBucket = ports.Bucket == nil
	s.Ledger.Limit(options.StateMemory)
	s.freeLists = make([]any, pools)
	s.connections = make(map[connectionKey]*Connection)
	s.outboxes = make([]core.Queue[mail.Response], max(1, s.Options.Reactors))
	s.ReadClock()
	s.wallBase = s.store.SteadyClock().Schedule(0) / int64(time.Millisecond)
	s.Wheel.Init(s.Now)
	s.messages.init(s.Wall)
}

// DelayCommit briefly postpones the shard's next fsync, so that an expected entry can share it.
func (s *Shard) DelayCommit() { s.store.DelayCommit(s.Now) }

// ResumeCommit ends the delay of DelayCommit early.
func (s *Shard) ResumeCommit() { s.store.ResumeCommit(s.Now) }

// HasView reports whether the node has published a view. It has none while it starts or migrates its data.
func (s *Shard) HasView() bool { return s.Ports.View() != nil }

// FindTopic returns a topic from the newest view, or nil if it is missing or there is no view yet.
func (s *Shard) FindTopic(name string) *core.Topic {
	if view := s.Ports.View(); view != nil {
		return view.TopicByName(name)
	}
	return nil
}
