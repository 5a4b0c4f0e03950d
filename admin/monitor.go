package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
)

const (
	// sampleAgeMax is the maximum age of a report's metrics. All callers share the same samples.
	sampleAgeMax = time.Second

	// reactorWait bounds the wait for a reactor.
	reactorWait = 5 * time.Second
)

// Monitor keeps the broker's metric history and serves the protocol's admin commands.
type Monitor struct {
	ready chan struct{} // closed when Run has its sources
	MonitorSources
	began time.Time

	mu          sync.Mutex
	page        *page
	history     *history.Store
	sampled     time.Time
	readers     map[progress.Reader]int64
	desertions  desertions
	stopping    bool // Run has ended
	connections connectionList
}

// MonitorSources holds a Monitor's data sources.
type MonitorSources struct {
	Config    *core.Config
	Metrics   *Metrics // a separate instance, with per-topic series and Losses
	Server    *netio.Server
	Events    *Events
	Log       *slog.Logger
	StartTime time.Duration // how long startup took
}

// NewMonitor returns a Monitor. Its responses block until Run is called.
func NewMonitor() *Monitor {
	return &Monitor{ready: make(chan struct{}), page: newPage(), history: history.New(keep),
		began: time.Now()}
}

// Run takes samples until the context ends. The status then says that the node is shutting down.
func (m *Monitor) Run(ctx context.Context, sources MonitorSources) {
	m.MonitorSources = sources
	close(m.ready)
	ticker := time.NewTicker(m.Config.Admin.SampleInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			m.mu.Lock()
			m.stopping = true
			m.mu.Unlock()
			return
		case <-ticker.C:
			m.mu.Lock()
			m.sample()
			m.mu.Unlock()
		}
	}
}

// AcknowledgeAlert serves ACKNOWLEDGE_ALERT.
func (m *Monitor) AcknowledgeAlert(name, subject string) (bool, error) {
	<-m.ready
	a, err := alert.FindLoss(name)
	if err != nil {
		return false, proto.CodeInvalidRequest.Errorf("%v", err)
	}
	if a.Scope == alert.Node {
		if subject != fmt.Sprint(m.Config.Broker.NodeID) {
			return false, nil
		}
		subject = ""
	}
	cleared, err := m.Metrics.options.Losses.acknowledge(name, subject)
	if err != nil {
		return false, proto.CodeStorageError.Errorf("the alert was not cleared: %v", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sampled = time.Time{} // take a sample even if the last one is fresh
	m.sample()
	return cleared, nil
}

// sample adds the current metrics to the history, unless the last sample is still fresh.
func (m *Monitor) sample() {
	if time.Since(m.sampled) < sampleAgeMax {
		return
	}
	p := m.page
	p.beginSample()
	m.Metrics.fill(p, time.Now())
	m.desertions.note(m.Log, time.Now(), p.desertions)
	m.sampled, m.readers = time.Now(), p.readers
	record(m.history, m.sampled.Sub(m.began), p.values)
}

// record adds a sample to the history. When a partition moves to or from this node, its backlog
// moves with it, which is not growth.
func record(h *history.Store, now time.Duration, values map[history.Key]float64) {
	for key, partitions := range values {
		if key.Metric == "pulsemq_group_partitions" && partitions != h.Last(key) {
			backlog := seriesKey("group_backlog_records", key.Subject)
			h.Rebase(backlog, values[backlog])
		}
	}
	h.Add(now, values)
}

// keep returns the resolutions at which a series is retained.
func keep(key history.Key) []history.Resolution {
	switch strings.TrimPrefix(key.Metric, "pulsemq_") {
	case "messages_produced_total", "messages_consumed_total", "bytes_produced_total",
		"bytes_consumed_total", "connections", "disk_free_bytes", "arena_in_use_bytes",
		"shard_turn_gap_seconds_bucket", "scheduled_damages_total", "remote_corrupt_blocks_total":
		return history.Day
	case "fsync_seconds_bucket":
		if strings.HasPrefix(key.Subject, "journal/") {
			return history.Day
		}
	case "stage_seconds_bucket":
		if strings.HasPrefix(key.Subject, "produce/") || strings.HasPrefix(key.Subject, "sync/") {
			return history.Day
		}
	case "topic_messages_produced_total", "topic_messages_consumed_total", "group_lag_records",
		"group_lag_seconds", "group_queue_ready_records", "group_queue_acked_total",
		"group_queue_failed_total":
		return history.Hour
	case "topic_bytes_produced_total", "topic_bytes_consumed_total", "shard_busy_seconds_total",
		"reactor_busy_seconds_total":
		return history.Minutes
	case "topic_dead_letters_total":
		return history.TenMinutes
	case "group_queue_trimmed_total":
		return history.CoarseHour
	}
	switch {
	case !alert.NeedsHistory(key):
		return nil
	case strings.HasPrefix(key.Metric, "pulsemq_group_"),
		strings.HasPrefix(key.Metric, "pulsemq_topic_"):
		return history.Minutes
	}
	return history.Day
}

// DescribeBroker serves DESCRIBE_BROKER.
func (m *Monitor) DescribeBroker(r *proto.DescribeBrokerRequest) (proto.Message, error) {
	<-m.ready
	ctx, cancel := context.WithTimeout(context.Background(), reactorWait)
	defer cancel()
	document, err := m.describe(ctx, r)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(document)
	return &proto.DescribeBrokerResponse{Document: encoded}, err
}

func (m *Monitor) describe(ctx context.Context, r *proto.DescribeBrokerRequest) (any, error) {
	var query struct {
		report.HistoryQuery
		report.ConnectionQuery
	}
	if err := json.Unmarshal(r.Query, &query); err != nil && len(r.Query) > 0 {
		return nil, proto.CodeInvalidRequest.Errorf("the query is not a valid JSON object for the requested report")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r.Report {
	case report.OfStatus:
		m.sample()
		status := m.status()
		status.Holders = m.memoryHolders(ctx)
		return status, nil
	case report.OfHistory:
		m.sample()
		return m.past(query.HistoryQuery)
	case report.OfConnections:
		return m.listConnections(ctx, query.ConnectionQuery)
	case report.OfCommands:
		return m.listCommands(ctx)
	case report.OfEvents:
		return m.Events.list(), nil
	case report.OfSettings:
		return m.settings(), nil
	case report.OfRemote:
		return m.remote(), nil
	}
	return nil, proto.CodeInvalidRequest.Errorf(
		"unknown report %.40q: must be status, history, connections, commands, events, settings or remote",
		r.Report)
}

func (m *Monitor) past(q report.HistoryQuery) (h report.History, err error) {
	const day = 24 * 60 * 60
	if len(q.Series) > report.SeriesMax || q.Seconds < 1 || q.Seconds > day {
		return h, proto.CodeInvalidRequest.Errorf(
			"the query asks for %d series over %d seconds: request at most %d series, over 1 to %d seconds",
			len(q.Series), q.Seconds, report.SeriesMax, day)
	}
	for _, name := range q.Series {
		var key history.Key
		if key.Metric, key.Subject, _ = strings.Cut(name, ":"); keep(key) == nil {
			return h, proto.CodeInvalidRequest.Errorf("series %.100q has no history", name)
		}
		values, step := m.history.Window(key, time.Duration(q.Seconds)*time.Second)
		h.Series = append(h.Series, report.Series{StepSeconds: int(step.Seconds()),
			LastSeconds: m.history.LastStep(step).Seconds(), Values: values})
	}
	return h, nil
}

func (m *Monitor) settings() (list []report.Setting) {
	values := map[string]string{}
	for _, v := range m.Config.List(nil) {
		values[v.Name] = v.Value
	}
	for _, key := range m.Config.Keys() {
		list = append(list, report.Setting{Key: key.Name, Value: values[key.Name],
			Default: key.Default, Doc: key.Doc})
	}
	return list
}
