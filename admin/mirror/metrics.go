package mirror

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"
)

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// WriteMetrics writes the status in the Prometheus text format.
func (m *Mirror) WriteMetrics(to io.Writer) error {
	topics, totals := m.Status()
	w := bufio.NewWriter(to)
	describe := func(name, kind, help string) string {
		name = "pulsectl_mirror_" + name
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
		return name
	}
	label := func(t TopicStatus) string { return labelEscaper.Replace(strings.ToValidUTF8(t.Topic, "?")) }

	name := describe("topic_state", "gauge", "1 for the state that a topic is in.")
	for _, t := range topics {
		fmt.Fprintf(w, "%s{topic=\"%s\",state=\"%s\"} 1\n", name, label(t), t.State)
	}
	name = describe("topic_problem", "gauge", "1 if pulsectl mirror status would show a problem for a topic.")
	for _, t := range topics {
		fmt.Fprintf(w, "%s{topic=\"%s\"} %d\n", name, label(t), min(len(t.Problem), 1))
	}
	name = describe("lag_offsets", "gauge", "How far the destination is behind the source's high watermark.")
	failing := 0
	for _, t := range topics {
		for _, p := range t.Partitions {
			fmt.Fprintf(w, "%s{topic=\"%s\",partition=\"%d\"} %d\n", name, label(t), p.Partition, p.Lag)
			if p.Problem != "" {
				failing++
			}
		}
	}
	single := func(name, kind, help string, value int64) { fmt.Fprintln(w, describe(name, kind, help), value) }
	single("failing_partitions", "gauge", "Partitions that have stopped or whose last attempt failed.", int64(failing))
	single("messages_total", "counter", "Messages that the destination has acknowledged.", totals.Messages)
	single("bytes_total", "counter", "Bytes that the destination has acknowledged.", totals.Bytes)
	single("missed_offsets_total", "counter", "Offsets that the source deleted before they were copied.", totals.Missed)
	single("source_timestamp_seconds", "gauge", "When the lag was last measured, or 0.", seconds(totals.WatermarksAt))
	single("group_offsets_timestamp_seconds", "gauge", "When the source had the group offsets that were last copied, or 0.",
		seconds(totals.OffsetsAt))
	return w.Flush()
}

func seconds(t time.Time) int64 { return max(0, t.Unix()) }
