package goadapter

import (
	"context"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// handlerLoop is the SDK's handler loop of a group or a queue. It runs until its consumer is closed.
type handlerLoop struct {
	ended atomic.Pointer[error] // nil while it runs
}

func (l *handlerLoop) start(loop func(context.Context) error) {
	l.ended.Store(nil)
	go func() { l.ended.Store(new(loop(context.Background()))) }()
}

// state reports whether the loop is running, or else how it ended.
func (l *handlerLoop) state() line.Fields {
	switch ended := l.ended.Load(); {
	case ended == nil:
		return line.Fields{"running": "true"}
	case *ended == nil:
		return line.Fields{"running": "false", "ended": "NONE"}
	default:
		return line.Fields{"running": "false", "ended": errorName(*ended)}
	}
}

// forwarder returns a handler that sends each message's value to another topic.
func (a *Adapter) forwarder(f line.Fields) func(context.Context, *pulsemq.Record) error {
	via, _ := a.objects.Load(f["via"])
	p := via.(*producer)
	return func(ctx context.Context, r *pulsemq.Record) error {
		m := &pulsemq.Message{Topic: f["to"], Value: r.Value}
		if f.Has("give_up_after") {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, f.Duration("give_up_after"))
			defer cancel()
		}
		if f.Has("observe") {
			_, _ = p.Send(ctx, m) // the handler swallows the error
			return nil
		}
		return p.SendAsync(ctx, m, nil)
	}
}
