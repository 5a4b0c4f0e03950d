package admin

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Time windows of the metrics in a status report.
const (
	rateWindow        = 10 * time.Second
	trendWindow       = time.Minute
	forecastWindow    = 30 * time.Minute
	forecastWindowMin = alert.ForecastHistoryMin
)

// stages lists the latency stages in display order.
var stages = []string{"produce", "ring", "write", "sync", "shard", "fetch", "other"}

func (m *Monitor) status() report.Status {
	s := report.Status{Broker: m.broker(), Groups: m.groups(), Signals: alert.Measure(m.history),
		Remote: m.remote(), Blockers: m.page.blockers, FailedReads: m.page.failedReads, Unauthorized: m.page.unauthorized,
		RejectedLogins: m.page.rejectedLogins, Stopping: m.stopping}
	for _, name := range m.history.Subjects("pulsemq_topic_partitions") {
		s.Topics = append(s.Topics, report.TopicActivity{Name: name,
			Traffic:    m.traffic("topic_", name),
			Partitions: int(m.last("topic_partitions", name) - m.last("topic_followers", name)),
			SizeBytes:  int64(m.last("topic_size_bytes", name))})
	}
	for i := range s.Topics { // a schedule topic counts for the topic that it delivers to
		t := &s.Topics[i]
		if name, is := strings.CutPrefix(t.Name, proto.ScheduleTopic("")); is {
			*t = report.TopicActivity{Name: name, SizeBytes: t.SizeBytes,
				Scheduled: int64(m.last("scheduled_messages", name))}
		}
	}
	return s
}

func (m *Monitor) remote() report.Remote {
	if sample := m.Metrics.options.Remote; sample != nil {
		return sample().Report
	}
	return report.Remote{}
}

func (m *Monitor) broker() report.Broker {
	b := report.Broker{
		Traffic: m.traffic("", ""), Node: uint32(m.Config.Broker.NodeID), Version: core.Version,
		Level:            int(m.last("feature_level", "")),
		UptimeSeconds:    time.Since(m.began).Seconds(),
		StartSeconds:     m.StartTime.Seconds(),
		Connections:      int(m.last("connections", "")),
		Partitions:       int(m.last("partitions", "")),
		GroupsMoving:     int(m.last("groups_moving", "")),
		Leaders:          int(m.last("leaders", "")),
		UnderReplicated:  int(m.last("under_replicated_partitions", "")),
		MemoryLimitBytes: int64(m.last("memory_limit_bytes", "")),
		PayloadBytes:     int64(m.last("arena_in_use_bytes", "")),
		DiskTotalBytes:   int64(m.last("disk_total_bytes", "")),
		DiskFreeBytes:    int64(m.last("disk_free_bytes", "")),
		AtRiskBytes:      int64(m.last("at_risk_bytes", "")),
		Uring:            m.last("disk_io_uring", "") > 0,
		Stages:           []report.Stage{},
		Threads:          m.threads(),
	}
	b.DiskSecondsLeft, b.DiskNoForecast = diskForecast(m.history)
	for _, name := range stages {
		at := func(quantile string) float64 { return m.last("latency_seconds", name+"/"+quantile) }
		if at("0.5") > 0 {
			b.Stages = append(b.Stages,
				report.Stage{Name: name, P50: at("0.5"), P99: at("0.99"), P999: at("0.999")})
		}
	}
	return b
}

// threads lists the shards, and then the reactors. A shard's load covers the same time as its partitions' loads.
func (m *Monitor) threads() []report.Thread {
	threads := []report.Thread{}
	for i := range len(m.history.Subjects("pulsemq_shard_load")) {
		number := strconv.Itoa(i)
		threads = append(threads, report.Thread{Name: "shard " + number, Busy: m.last("shard_load", number),
			Busiest: m.page.busiest[number]})
	}
	for i := range len(m.history.Subjects("pulsemq_reactor_busy_seconds_total")) {
		number := strconv.Itoa(i)
		threads = append(threads, report.Thread{Name: "reactor " + number,
			Busy: min(1, m.rate("reactor_busy_seconds_total", number, rateWindow))})
	}
	return threads
}

// diskForecast returns the seconds until the disk is full, or the reason there is no estimate.
func diskForecast(h *history.Store) (seconds float64, whyNot string) {
	free := seriesKey("disk_free_bytes", "")
	switch change, in := h.Delta(free, forecastWindow); {
	case h.Last(free) == 0:
		return 0, "the disk is full, or the file system does not report its free space"
	case in < forecastWindowMin: // files grow by extents; a few don't show a rate
		return 0, fmt.Sprintf("a forecast needs %s of history, and only %s is available so far",
			words.Seconds(forecastWindowMin.Seconds()), words.Seconds(math.Floor(in.Seconds())))
	case change >= 0:
		return 0, "free space has not fallen in the last " + words.Seconds(in.Seconds())
	default:
		return h.Last(free) / history.PerSecond(-change, in), ""
	}
}

func (m *Monitor) groups() (list []report.GroupActivity) {
	queues := m.history.Subjects("pulsemq_group_queue_window_records")
	names := m.history.Subjects("pulsemq_group_size")
	for _, name := range names {
		_, queue := slices.BinarySearch(queues, name)
		list = append(list, report.GroupActivity{Name: name, Queue: queue,
			Members:     int(m.last("group_size", name)),
			Lag:         int64(m.last("group_lag_records", name)),
			Backlog:     int64(m.last("group_backlog_records", name)),
			LagSeconds:  m.last("group_lag_seconds", name),
			Paused:      m.last("group_queue_paused_partitions", name) > 0,
			BreakerOpen: m.last("group_queue_breaker_open_partitions", name) > 0,
			Limited:     m.last("group_queue_limited_partitions", name) > 0,
			Growth: history.PerSecond(
				m.history.Delta(seriesKey("group_backlog_records", name), trendWindow)),
			Topics: map[string]int64{}})
		if queue {
			list[len(list)-1].Jobs = &report.Jobs{
				Ready:    int64(m.last("group_queue_ready_records", name)),
				InFlight: int64(m.last("group_queue_leased_records", name)),
				Retrying: int64(m.last("group_queue_delayed_records", name)),
				Acks:     m.rate("group_queue_acked_total", name, rateWindow),
				Failures: m.rate("group_queue_failed_total", name, rateWindow)}
		}
	}
	for reader, lag := range m.readers {
		if i, found := slices.BinarySearch(names, reader.Group); found {
			list[i].Topics[reader.Topic] = lag
			list[i].Arrivals += m.rate("topic_messages_produced_total", reader.Topic, trendWindow)
		}
	}
	return list
}

func (m *Monitor) traffic(prefix, subject string) report.Traffic {
	return report.Traffic{
		MessagesIn:  m.rate(prefix+"messages_produced_total", subject, rateWindow),
		MessagesOut: m.rate(prefix+"messages_consumed_total", subject, rateWindow),
		BytesIn:     m.rate(prefix+"bytes_produced_total", subject, rateWindow),
		BytesOut:    m.rate(prefix+"bytes_consumed_total", subject, rateWindow),
	}
}

func (m *Monitor) last(metric, subject string) float64 {
	return m.history.Last(seriesKey(metric, subject))
}

func (m *Monitor) rate(metric, subject string, window time.Duration) float64 {
	return history.PerSecond(m.history.Increase(seriesKey(metric, subject), window))
}

func seriesKey(metric, subject string) history.Key {
	return history.Key{Metric: "pulsemq_" + metric, Subject: subject}
}
