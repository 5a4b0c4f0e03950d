package kafka

import (
	"cmp"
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
	// The slices of pooled exchanges may use 1/pooledBytesShare of the maximum for requests, but at least
	// pooledBytesMin. pooledPartBytes is the size of one of their elements.
	pooledBytesShare = 16
	pooledBytesMin   = 1 << 20
	pooledPartBytes  = 96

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

	// Produce exchanges have their own pool, so that a request that waits doesn't keep their slices.
	produceExchanges, otherExchanges []*exchange
	pooledParts                      int // the capacity of the slices in produceExchanges

	names   map[string]string // interned topic names, to avoid allocations
	held    int               // sum over all sessions
	unacked int               // sum over all sessions
	logged  int64             // Reactor.Uptime of the last log line

	memoryWaits  map[*netio.Principal]*list.List // of *memoryWait; no list is empty
	reservations int                             // exchanges that have a large reservation

	fetchSessionID int32 // the last one that was given out

	missing              missingTopics
	nextOldFormatWarning int64 // Reactor.Uptime

	lagging        mail.Lagging
	laggingUntil   int64 // Reactor.Uptime
	laggingRefresh laggingRefresh

	stoppingSince *int64 // Reactor.Uptime; see tooLateFor
}

// NewFactory returns a reactor's factory for Kafka sessions. Changes made by clients are logged to
// log, which may be nil.
func NewFactory(r *netio.Reactor, settings Settings, log *slog.Logger) netio.SessionFactory {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &reactor{Reactor: r, settings: settings, log: log, names: make(map[string]string),
		logged: -logInterval, memoryWaits: make(map[*netio.Principal]*list.List)}
}

func (r *reactor) exchangePool(a api) *[]*exchange {
	if a == apiProduce {
		return &r.produceExchanges
	}
	return &r.otherExchanges
}

func (r *reactor) getExchange(a api) *exchange {
	pool := r.exchangePool(a)
	last := len(*pool) - 1
	if last < 0 {
		return &exchange{}
	}
	x := (*pool)[last]
	(*pool)[last], *pool = nil, (*pool)[:last]
	r.pooledParts -= cap(x.topics) + cap(x.parts)
	return x
}

func (r *reactor) putExchange(x *exchange) {
	r.PutBuffer(x.body)
	r.endReservation(x)
	pool, parts := r.exchangePool(x.api), cap(x.topics)+cap(x.parts)
	if len(*pool) >= pooledExchangesMax || parts > pooledPartsMax ||
		(r.pooledParts+parts)*pooledPartBytes > max(pooledBytesMin, r.Memory.Requests.Max/pooledBytesShare) {
		return
	}
	clear(x.topics)
	clear(x.parts)
	*x = exchange{topics: x.topics[:0], parts: x.parts[:0]}
	*pool = append(*pool, x)
	r.pooledParts += parts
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
