package kafka

import (
	"container/list"
	"context"
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// exchangesSpareMax and partsSpareMax limit the number and size of pooled exchanges.
	exchangesSpareMax = 256
	partsSpareMax     = 1024

	// namesMax limits a reactor's cache of topic names.
	namesMax = 10_000

	// logPause is the minimum time between the lines of logSometimes.
	logPause = int64(time.Second)
)

// reactor is a netio.Reactor with the state shared by its Kafka sessions.
type reactor struct {
	*netio.Reactor
	settings Settings
	log      *slog.Logger

	exchanges []*exchange       // pool
	names     map[string]string // interned topic names, to avoid allocations
	held      int               // sum over all sessions
	heldLoan  core.Loan
	unacked   int   // sum over all sessions
	logged    int64 // Awake time of the last log line

	memoryWaits map[*netio.Principal]*list.List // of *memoryWait; no list is empty

	missing missingTopics

	lagging      mail.Lagging
	laggingUntil int64 // Awake
}

func newReactor(r *netio.Reactor, settings Settings, log *slog.Logger) *reactor {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &reactor{Reactor: r, settings: settings, log: log, names: make(map[string]string),
		heldLoan: r.Loan(settings.Input.Own),
		logged:   -logPause, memoryWaits: make(map[*netio.Principal]*list.List)}
}

func (r *reactor) lendExchange() *exchange {
	if n := len(r.exchanges); n > 0 {
		x := r.exchanges[n-1]
		r.exchanges = r.exchanges[:n-1]
		return x
	}
	return &exchange{}
}

func (r *reactor) takeExchange(x *exchange) {
	r.TakeBuffer(x.body)
	r.Release(&x.memory)
	if len(r.exchanges) >= exchangesSpareMax || cap(x.topics)+cap(x.parts) > partsSpareMax {
		return
	}
	clear(x.topics)
	clear(x.parts)
	*x = exchange{topics: x.topics[:0], parts: x.parts[:0]}
	r.exchanges = append(r.exchanges, x)
}

// topic returns a name as a string, and its topic or nil.
func (r *reactor) topic(name []byte) (string, *core.Topic) {
	known, ok := r.names[string(name)]
	if !ok {
		known = string(name)
	}
	topic := r.View().TopicByName(known)
	if topic != nil && !ok {
		if len(r.names) >= namesMax {
			clear(r.names)
		}
		r.names[known] = known
	}
	return known, topic
}

// logSometimes logs with a rate limit, for events that clients can trigger at will.
func (r *reactor) logSometimes(level slog.Level, message string, fields []any) {
	if r.Awake()-r.logged < logPause {
		return
	}
	r.logged = r.Awake()
	r.log.Log(context.Background(), level, message, fields...)
}
