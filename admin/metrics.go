package admin

import (
	"bufio"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/VictoriaMetrics/metrics"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// Metrics writes the metrics page from the latest snapshots of its sources.
type Metrics struct {
	options   MetricsOptions
	latencies latencies
	sums      partitionSums
	// own are the metrics of the admin port itself.
	own     *metrics.Set
	scrapes *metrics.Counter
	seconds *metrics.FloatCounter
}

// ServerSource provides the reactors' counters.
type ServerSource interface {
	Stats() []*netio.Stats
	ConnectionsRejected() uint64
	AcceptFailures() uint64
}

// MetricsOptions configures Metrics. Sources may be nil.
type MetricsOptions struct {
	Server ServerSource
	Shards []ShardSource
	Node   func() NodeSample

	Security func() SecuritySample
	Remote   func() RemoteSample
	Losses   *Losses
	// PerTopic adds series per topic and partition.
	PerTopic bool
	// MoveWait is how long a scrape waits for a partition's move between shards to end. After that, the series of
	// topics and groups keep their previous values, for up to holdMax.
	MoveWait time.Duration
}

// NewMetrics returns the page's writer.
func NewMetrics(o MetricsOptions) *Metrics {
	m := &Metrics{options: o, own: metrics.NewSet()}
	m.scrapes = m.own.NewCounter("pulsemq_admin_scrapes_total")
	m.seconds = m.own.NewFloatCounter("pulsemq_admin_scrape_seconds_total")
	return m
}

// Write writes the page in the Prometheus text format.
func (m *Metrics) Write(w io.Writer) error {
	start := time.Now()
	p := newPage()
	defer p.release()
	m.fill(p, start)
	buffered := bufio.NewWriterSize(w, 64<<10)
	if err := p.write(buffered); err != nil {
		return err
	}
	m.scrapes.Inc()
	m.seconds.Add(time.Since(start).Seconds())
	m.own.WritePrometheus(buffered)
	writeRuntimeMetrics(buffered)
	metrics.WriteProcMetrics(buffered)
	return buffered.Flush()
}

// Sample returns the current metrics in the form that alerts are computed from.
func (m *Metrics) Sample() map[history.Key]float64 {
	p := newPage()
	p.beginSample()
	m.fill(p, time.Now())
	return p.values
}

func (m *Metrics) fill(p *page, now time.Time) {
	p.gauge("pulsemq_info", "Always 1. The version label identifies the running build.", 1,
		label{"version", core.Version})
	p.counter("pulsemq_heap_objects_total",
		"Go heap allocations by the whole process. Producing and consuming don't allocate.",
		heapObjects())
	var failedReads []netio.FailedRead
	if m.options.Server != nil {
		failedReads = m.server(p, now)
	}
	m.shards(p, now, newStoppedGroups(failedReads))
	if m.options.Security != nil {
		p.declared(m.options.Security(), ofProcess)
	}
	if m.options.Remote != nil {
		m.remote(p)
	}
	if m.options.Node != nil {
		p.declared(m.options.Node(), ofProcess)
	}
	if losses := m.options.Losses; losses != nil {
		losses.write(p)
	}
}

// server writes the reactors' metrics, and returns their failed reads.
func (m *Metrics) server(p *page, now time.Time) (failedReads []netio.FailedRead) {
	var sum samples
	var failures [len(netio.Stats{}.Failures)]uint64
	var produce, fetch, other []*hdrhistogram.Histogram
	var missing []string
	p.rejectedLogins = nil
	for i, s := range m.options.Server.Stats() {
		p.gauge("pulsemq_reactor_connections", "Client connections by reactor.",
			float64(s.Connections), label{"reactor", strconv.Itoa(i)})
		p.counter("pulsemq_reactor_busy_seconds_total",
			"Time that the reactor thread spent processing requests and responses.",
			float64(s.BusyNanos)/1e9, label{"reactor", strconv.Itoa(i)})
		sum.add(s, ofProcess)
		missing = append(missing, s.MissingTopics...)
		failedReads = append(failedReads, s.FailedReads...)
		for _, r := range s.RejectedLogins {
			p.rejectedLogins = append(p.rejectedLogins, report.RejectedLogin{User: r.Principal, Host: r.Host,
				Client: r.Client, Seconds: r.Age.Seconds()})
		}
		for code, n := range s.Failures {
			failures[code] += n
		}
		produce, fetch, other = append(produce, s.Produce), append(fetch, s.Fetch),
			append(other, s.Other)
	}
	p.series(sum)
	if slices.Sort(missing); m.options.PerTopic {
		for _, name := range slices.Compact(missing) {
			p.gauge("pulsemq_topic_missing",
				"1 while a Kafka client keeps asking for a topic that does not exist.", 1,
				label{"topic", name})
		}
	}
	p.counter("pulsemq_connections_refused_total",
		"Connections refused because a connection limit was reached.",
		float64(m.options.Server.ConnectionsRejected()))
	p.counter("pulsemq_accept_failures_total",
		"Failures to accept a connection, for example because file descriptors ran out.",
		float64(m.options.Server.AcceptFailures()))
	for code, n := range failures {
		// INTERNAL is always exported, so that an alert cannot miss its first occurrence.
		if n > 0 || proto.Code(code) == proto.CodeInternal {
			p.counter("pulsemq_request_failures_total", "Errors sent to clients, labeled by error code.",
				float64(n), label{"code", proto.Code(code).String()})
		}
	}
	m.latencies.write(p, "produce", now, produce...)
	m.latencies.write(p, "fetch", now, fetch...)
	m.latencies.write(p, "other", now, other...)
	return failedReads
}

// shards writes the shards' metrics.
func (m *Metrics) shards(p *page, now time.Time, stopped *stoppedGroups) {
	var ring, write, sync, total []*hdrhistogram.Histogram
	var causes causeHistograms
	samples, snapshots := m.sampleShards()
	for _, s := range samples {
		at := label{"shard", strconv.Itoa(int(s.Shard))}
		p.declared(s, ofProcess, at)
		p.declared(&s.Store, ofProcess, at)
		p.declared(&s.Queue, ofProcess, at)
		p.declared(&s.Transactions, ofProcess, at)
		p.declared(&s.Remote, ofProcess, at)
		p.declared(&s.Cold, ofProcess, at)
		m.load(p, s.Snapshot, at)
		ring, write, sync, total = append(ring, s.Ring.Histogram), append(write, s.Write.Histogram),
			append(sync, s.Sync.Histogram), append(total, s.Total.Histogram)
		causes.add(&s.Counts)
	}
	m.latencies.write(p, "ring", now, ring...)
	m.latencies.write(p, "write", now, write...)
	m.latencies.write(p, "sync", now, sync...)
	m.latencies.write(p, "shard", now, total...)
	causes.write(p)

	m.sums.Lock()
	defer m.sums.Unlock()
	m.sums.topics.update(snapshots, topicCoverage)
	p.rising = &m.sums.topics.counters
	m.partitions(p, snapshots)
	p.rising.endScrape()

	m.sums.groups.update(snapshots, groupCoverage)
	p.rising = &m.sums.groups.counters
	m.groups(p, stopped)
	p.rising.endScrape()
	p.rising = nil
}

// partitions writes the series of topics and partitions.
func (m *Metrics) partitions(p *page, newest []*shard.Snapshot) {
	var waiting []schedule.Stats
	var remote []shard.RemoteStats
	for _, s := range m.sums.topics.snapshots {
		remote, waiting = append(remote, s.RemotePartitions...), append(waiting, s.Scheduled...)
	}
	partitions := m.sums.topics.partitions()
	count := len(partitions)
	if m.sums.topics.snapshots == nil { // the first scrape has met a move
		for _, s := range newest {
			count += len(s.Partitions)
		}
	}
	p.gauge("pulsemq_partitions", "Partitions on this node.", float64(count))
	if m.options.PerTopic {
		topics(p, partitions)
		scheduled(p, waiting)
		remoteTopics(p, remote)
	}
}

// groups writes the series of groups.
func (m *Metrics) groups(p *page, stopped *stoppedGroups) {
	var groups groupSums
	for _, s := range m.sums.groups.snapshots {
		groups.add(s)
		stopped.add(s)
		if p.readers != nil {
			for reader, lag := range s.Readers {
				p.readers[reader] += lag
			}
			for _, g := range s.Members {
				p.desertions[g.Group] = g.TimesEmptied
			}
		}
	}
	if m.options.PerTopic {
		groups.write(p)
		stopped.write(p)
	}
	p.failedReads = stopped.failedReads()
}
