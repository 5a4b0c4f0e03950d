package kafka

import (
	"context"
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// exchangesSpareMax and partsSpareMax bound what is kept for the next request.
	exchangesSpareMax = 256
	partsSpareMax     = 1024

	// namesMax bounds the names of topics that a reactor remembers.
	namesMax = 10_000

	// logPause is the least time between two lines about clients that were closed.
	logPause = int64(time.Second)
)

// reactor is a netio.Reactor with what its sessions of Kafka's protocol share.
type reactor struct {
	*netio.Reactor
	settings Settings
	log      *slog.Logger

	exchanges []*exchange       // spare
	names     map[string]string // of topics, so that a request for one allocates no string
	held      int               // of all sessions
	unacked   int               // of all sessions
	logged    int64             // Awake at the last line

	missing missingTopics

	lagging      mail.Lagging
	laggingUntil int64 // Awake
}

func newReactor(r *netio.Reactor, settings Settings, log *slog.Logger) *reactor {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &reactor{Reactor: r, settings: settings, log: log, names: make(map[string]string),
		logged: -logPause}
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

// topic finds a topic by the bytes of its name; nil is none.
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

// logSometimes logs what clients can cause as often as they like.
func (r *reactor) logSometimes(level slog.Level, message string, fields []any) {
	if r.Awake()-r.logged < logPause {
		return
	}
	r.logged = r.Awake()
	r.log.Log(context.Background(), level, message, fields...)
}
