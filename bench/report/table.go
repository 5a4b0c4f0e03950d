package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// unknown is shown for values that could not be determined.
const unknown = "unknown"

// WriteTable prints the result as a text table.
func (r *Result) WriteTable(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(name, format string, args ...any) {
		fmt.Fprintf(t, "%s\t%s\n", name, fmt.Sprintf(format, args...))
	}

	load, env := &r.Workload, &r.Environment
	row("throughput", "%s records/s, %.1f MB/s", Grouped(int64(r.RecordsPerSecond)),
		r.MegabytesPerSecond)
	size := ""
	if load.RecordBytes > 0 {
		size = " of " + bytesText(float64(load.RecordBytes))
	}
	row("records", "%s%s in %.2f s", Grouped(r.Records), size, r.Seconds)
	row("CPU time", "pulsebench %.2f s, %.0f%% of a core", r.CPUSeconds,
		100*r.CPUSeconds/max(r.Seconds, 1e-9))
	if r.BrokerCPUSeconds > 0 {
		row("", "broker %.2f s, %.0f%% of a core", r.BrokerCPUSeconds,
			100*r.BrokerCPUSeconds/max(r.Seconds, 1e-9))
	}
	r.resourceRows(row)
	if len(r.Timeline) > 1 {
		row("per second", "%s", r.Timeline.summary())
	}
	r.latencyRow(row, load.LatencyOf, r.Latency)
	if r.ProduceLatency != nil {
		r.latencyRow(row, "from a batch's scheduled send time to its acknowledgment",
			r.ProduceLatency)
	}
	if r.Limited != nil {
		row("limited", "%s", r.Limited)
	}
	if r.ReadBack != nil {
		row("read back", "%s records in %.2f s: %s records/s, %.1f MB/s",
			Grouped(r.ReadBack.Records), r.ReadBack.Seconds,
			Grouped(int64(r.ReadBack.RecordsPerSecond)), r.ReadBack.MegabytesPerSecond)
	}
	if r.Failure != "" {
		row("not verified", "%s", r.Failure)
	} else if load.CountOnly {
		row("counted",
			"%d records missing and %d extra, judging by the offsets (the records were not read back)",
			r.Verified.Lost, r.Verified.Duplicated)
		if r.StoredAfterTimeout > 0 {
			row("", "%d more were stored although their requests timed out", r.StoredAfterTimeout)
		}
	} else {
		row("verified", "%s", r.Verified)
	}
	for _, place := range r.Corruptions {
		row("", "%s", place)
	}
	if r.ForeignRecords > 0 {
		row("", "%s records that pulsebench did not send", Grouped(r.ForeignRecords))
	}
	row("rejected", "%s", r.rejections())
	if r.Unsent > 0 {
		row("not sent",
			"%s scheduled requests were still waiting at the end; their wait is included in the latency",
			Grouped(r.Unsent))
	}

	row("", "")
	row("workload", "%s, %s", load.Command, r.client())
	row("topic", "%s, %d partitions, durability %s%s", load.Topic, load.Partitions, load.Durability,
		load.reached())
	if load.BatchRecords > 0 {
		row("batch", "%.1f records, %s, compression %s", load.BatchRecords,
			bytesText(load.BatchBytes), or(load.Compression))
	}
	row("broker", "%s at %s", or(env.Broker.Version), env.Broker.Addresses)
	row("topic settings", "%s", orNone(strings.Join(env.Broker.TopicConfigSet, " ")))
	if len(env.Broker.Settings) > 0 {
		var some []string
		for _, key := range settingsShown {
			some = append(some, key+"="+env.Broker.Settings[key])
		}
		row("broker settings", "%s", strings.Join(some, " "))
	}
	row("window", "%s and %s requests per connection",
		bytesText(float64(env.Broker.WindowBytes)), Grouped(int64(env.Broker.WindowRequests)))
	row("CPU", "%s, %d cores", or(env.CPUModel), env.Cores)
	row("memory", "%s", bytesText(float64(env.Memory)))
	row("kernel", "%s %s", or(env.Kernel), env.Arch)
	row("file system", "%s", or(env.FileSystem))
	row("built with", "%s, pulsebench %s", env.Go, env.Version)
	row("command", "%s", env.Command)
	return t.Flush()
}

// settingsShown are the broker settings that the table shows. The JSON output has all of them.
var settingsShown = []string{"broker.shards", "broker.reactors", "memory.limit",
	"storage.journal-size", "storage.tail-cache", "storage.disk"}

func (r *Result) resourceRows(row func(string, string, ...any)) {
	size := func(n int64) string { return bytesText(float64(n)) }
	rate := func(n int64) float64 { return float64(n) / 1e6 / max(r.Seconds, 1e-9) }
	row("resident memory", "pulsebench %s at peak", size(r.ResidentPeak))
	lag := ""
	if b := r.BrokerResources; b == nil {
		row("", "add --admin for the broker's memory, network and disk use")
	} else {
		row("", "broker %s at the end", size(b.Resident))
		row("network", "%.1f MB/s to the broker, %.1f MB/s from it", rate(b.NetworkReceived),
			rate(b.NetworkSent))
		row("disk", "%.1f MB/s written, %.1f MB/s read; %s not durable at the end",
			rate(b.DiskWritten), rate(b.DiskRead), size(b.AtRisk))
		if r.Workload.Replicas > 1 {
			lag = fmt.Sprintf("; follower lag %s at the end", size(b.ReplicationLag))
		}
	}
	row("replicas", "%d per partition%s", r.Workload.Replicas, lag)
}

func (r *Result) latencyRow(row func(string, string, ...any), of string, l *Latency) {
	if l == nil {
		row("latency", "not measured: there are no acknowledgments")
		return
	}
	row("latency in ms", "p50 %s  p95 %s  p99 %s  p99.9 %s  p99.99 %s  max %s", millis(l.P50),
		millis(l.P95), millis(l.P99), millis(l.P999), millis(l.P9999), millis(l.Max))
	row("", "%s", of)
}

func (r *Result) client() string {
	load := &r.Workload
	pace := "unlimited rate"
	if load.Rate > 0 {
		pace = fmt.Sprintf("%s records/s offered", Grouped(int64(load.Rate)))
	}
	if load.Client == "sdk" {
		var who []string
		if load.Producers > 0 {
			who = append(who, fmt.Sprintf("%d producers", load.Producers))
		}
		if load.Consumers > 0 {
			what := "consumers"
			if load.Group != "" {
				what = "members of group " + load.Group
			} else if load.Queue != "" {
				what = "members of queue group " + load.Queue
			}
			who = append(who, fmt.Sprintf("%d %s", load.Consumers, what))
		}
		return fmt.Sprintf("Go SDK, %s, %s",
			strings.Join(who, " and "), pace)
	}
	return fmt.Sprintf("prebuilt batches over raw sockets, %d connections with %d requests in flight each, %s",
		load.Connections,
		load.InFlight, pace)
}

// reached describes the acknowledgments' durability if it differs from the topic's.
func (w *Workload) reached() string {
	switch w.Reached {
	case "", w.Durability:
		return ""
	}
	return ", acknowledged with " + w.Reached
}

func (r *Result) rejections() string {
	if r.Errors == 0 {
		return "0"
	}
	var codes []string
	for _, code := range slices.Sorted(maps.Keys(r.ErrorsByCode)) {
		codes = append(codes, fmt.Sprintf("%s %s", code, Grouped(r.ErrorsByCode[code])))
	}
	return fmt.Sprintf("%s requests: %s", Grouped(r.Errors), strings.Join(codes, ", "))
}

func or(text string) string {
	if text == "" {
		return unknown
	}
	return text
}

func orNone(text string) string {
	if text == "" {
		return "broker defaults"
	}
	return text
}
