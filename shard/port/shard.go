package port

import (
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
)

// Shard is what a shard gives to all that lives on it: time, timers, answers, messages to other
// shards, memory, and its store.
type Shard struct {
	Options Options
	Ports   Ports
	Store   *segment.Store

	Now  int64 // monotonic, of this turn
	Wall int64 // nanoseconds since the Unix epoch, of this turn
	// Stamp is what carries the time of this turn to disk, where its age counts: Store.Stamp.
	Stamp int64
	// core.SteadyClock's Schedule when the monotonic clock was 0; milliseconds
	wallBase int64

	Wheel    Wheel
	Answer   mail.Answer // filled and handed out by reference: an Answer on the stack would escape
	outboxes []outbox    // per reactor
	messages messages
	Memory   Memory
	Stats    Stats
	Stopping bool
	// SawUnreadable is false while no partition has been Unreadable.
	SawUnreadable bool
	// Withhold may take a refusal over, to give it later by RefuseNow; nil on a single broker.
	// It takes a copy, or every request would escape to the heap.
	Withhold func(mail.Request, *proto.Error) bool
	spare    []any // by pools

	connections map[connectionKey]*Connection
	turn        int64 // counts runs of reads
	reads       int   // bytes read in this turn

	// Used by one call at a time.
	Entry   segment.Entry
	Records proto.RecordIterator
}

// Init begins a shard's time. The store may not be started yet.
func (s *Shard) Init(ports Ports, options Options) {
	s.Options, s.Ports, s.Store = options.withDefaults(), ports, ports.Store
	if s.Ports.Log == nil {
		s.Ports.Log = slog.New(slog.DiscardHandler)
	}
	s.spare = make([]any, pools)
	s.connections = make(map[connectionKey]*Connection)
	s.outboxes = make([]outbox, max(1, s.Options.Reactors))
	s.ReadClock()
	s.wallBase = s.Store.SteadyClock().Schedule(0) / int64(time.Millisecond)
	s.Wheel.Init(s.Now)
	s.messages.init(s.Wall)
}
