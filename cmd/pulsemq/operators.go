package main

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin"
)

// operators is what the broker keeps for those who run it.
type operators struct {
	events  admin.Events
	monitor *admin.Monitor
	cancel  context.CancelFunc // ends what runs; nil before the broker serves
	running sync.WaitGroup
}

// keepEvents gives the broker a log whose newest lines operators can ask for.
func (b *broker) keepEvents(log *slog.Logger) *slog.Logger {
	b.operators.monitor = admin.NewMonitor()
	b.log = slog.New(slog.NewMultiHandler(log.Handler(), b.operators.events.Handler()))
	return b.log
}

// serveOperators is called once clients are served.
func (b *broker) serveOperators(startTime time.Duration) {
	o := &b.operators
	var ctx context.Context
	ctx, o.cancel = context.WithCancel(context.Background())
	sources := admin.MonitorSources{Config: b.config, Metrics: b.metrics(true), Server: b.server,
		Events: &o.events, StartTime: startTime}
	o.running.Go(func() { o.monitor.Run(ctx, sources) })
}

func (o *operators) stop() {
	if o.cancel != nil {
		o.cancel()
		o.running.Wait()
	}
}
