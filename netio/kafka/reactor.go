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
	// pooledExchangesMax and pooledPartsMax limit the number and size of pooled exchanges.
	pooledExchangesMax = 256
	pooledPartsMax     = 1024

	// namesMax limits a reactor's cache of topic names.
	namesMax = 10_000

	// logInterval is the minimum time between the lines of logRateLimited.
	logInterval = int64(time.Second)
)

// reactor is a netio.Reactor with the state shared by its Kafka sessions.
type reactor struct {
	*netio.Reactor
	settings Settings
	log      *slog.Logger

	exchanges []*exchange       // pool
	names     map[string]string // interned topic names, to avoid allocations
	held      int               // sum over all sessions
	unacked   int               // sum over all sessions
	logged    int64             // Reactor.Uptime of the last log line

	memoryWaits  map[*netio.Principal]*list.List // of *memoryWait; no list is empty
	reservations int                             // exchanges that have a large reservation

	missing              missingTopics
	nextOldFormatWarning int64 // Reactor.Uptime

	lagging      mail.Lagging
	laggingUntil int64 // Reactor.Uptime
}

func newReactor(r *netio.Reactor, settings Settings, log *slog.Logger) *reactor {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &reactor{Reactor: r, settings: settings, log: log, names: make(map[string]string),
		logged: -logInterval, memoryWaits: make(map[*netio.Principal]*list.List)}
}

func (r *reactor) getExchange() *exchange {
	if n := len(r.exchanges); n > 0 {
		x := r.exchanges[n-1]
		r.exchanges = r.exchanges[:n-1]
		return x
	}
	return &exchange{}
}

func (r *reactor) putExchange(x *exchange) {
	r.PutBuffer(x.body)
	r.endReservation(x)
	if len(r.exchanges) >= pooledExchangesMax || cap(x.topics)+cap(x.parts) > pooledPartsMax {
		return
	}
	clear(x.topics)
	clear(x.parts)
	*x = exchange{topics: x.topics[:0], parts: x.parts[:0]}
	r.exchanges = append(r.exchanges, x)
}

// The topic method looks up a topic by name, and returns nil if there is none. It also returns the
// name as a string, which is cached to avoid an allocation.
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

// logRateLimited logs with a rate limit, for events that clients can trigger at will.
func (r *reactor) logRateLimited(level slog.Level, message string, fields []any) {
	if r.Uptime()-r.logged < logInterval {
		return
	}
	r.logged = r.Uptime()
	r.log.Log(context.Background(), level, message, fields...)
}
