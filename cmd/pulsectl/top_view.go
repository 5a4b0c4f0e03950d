package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
)

// Terminal text attributes.
const (
	bold    = "1"
	faint   = "2"
	reverse = "7"
	red     = "31"
	green   = "32"
	yellow  = "33"
	blue    = "34"
)

const topFindingsMax = 5

// topOrders are the sort orders. For groups, the first two are lag in seconds and in records.
var topOrders = []string{"activity", "size", "name"}

func (m *topModel) paint(attribute, text string) string {
	if text = printable(text); m.colour {
		return "\x1b[" + attribute + "m" + text + "\x1b[0m"
	}
	return text
}

func (m *topModel) lines() []string {
	lines := append(m.vitalSigns(), "")
	for i, f := range m.picture.Findings {
		colour, shape := yellow, "▲"
		if i == topFindingsMax {
			lines = append(lines, "Run pulsectl health to see all alerts.")
			break
		} else if f.Severity == alert.Act {
			colour, shape = red, "■"
		}
		lines = append(lines, m.paint(colour, shape+" "+f.Summary+": "+f.Detail))
	}
	if err := m.picture.err; err != nil {
		lines = append(lines, m.paint(red, "■ not updating: "+err.Error()))
	} else if len(m.picture.Findings) == 0 && len(m.picture.Brokers) > 0 {
		lines = append(lines, "All is well.")
	}
	if silent := silentNodes(m.picture.Brokers); len(silent) > 0 {
		lines = append(lines, m.paint(yellow, "Lag and other totals leave out any partitions led by "+strings.Join(silent, " or ")+"."))
	}
	lines = append(lines, "")
	room := m.height - len(lines) - 1
	if m.rows = nil; m.subject != (topSubject{}) {
		return append(lines, m.details(room)...)
	}
	switch m.list {
	case "t":
		return append(lines, m.topics(room)...)
	case "g":
		return append(lines, m.groups(room)...)
	case "h":
		return append(lines, m.shards(room)...)
	case "c":
		return append(lines, m.clients(room)...)
	}
	reserved := len(m.shards(room / 4))
	topics := m.topics((room - reserved) / 2)
	groups := m.groups(room - reserved - len(topics))
	return slices.Concat(lines, topics, groups, m.shards(room-len(topics)-len(groups)))
}

func (m *topModel) vitalSigns() []string {
	p := &m.picture
	if len(p.Brokers) == 0 {
		return nil
	}
	var slowest report.Stage
	var busiest report.Thread
	var risk int64
	var synced, lasts float64
	for _, b := range p.Brokers {
		risk += b.AtRiskBytes
		for _, stage := range b.Stages {
			if stage.Name == "produce" && stage.P99 > slowest.P99 {
				slowest = stage
			} else if stage.Name == "sync" {
				synced = max(synced, stage.P99)
			}
		}
		for _, t := range b.Threads {
			if t.Busy >= busiest.Busy {
				busiest = report.Thread{Name: fmt.Sprint(t.Name, " on node ", b.Node), Busy: t.Busy}
			}
		}
		if b.DiskSecondsLeft > 0 {
			lasts = min(cmp.Or(lasts, b.DiskSecondsLeft), b.DiskSecondsLeft)
		}
	}
	lines := []string{m.paint(bold, "PulseMQ") +
		fmt.Sprintf("  %s, %s, %s, %s not synced  %s UTC",
			nodesUp(p.Brokers), counted(p.clients.Total, "connection"),
			lowestFreeSpace(p.Brokers), words.Bytes(float64(risk)), p.Time.Format(time.TimeOnly))}
	way := func(colour, name string, messages, bytes float64, past report.Series) {
		head := fmt.Sprintf("%-3s %7s/s %9s/s  ", name, words.Count(messages), words.Bytes(bytes))
		shown := min(len(past.Values), max(m.width-len(head)-len(" last 9.9 min"), 0))
		lines = append(lines, head+m.paint(colour, blocks(past.Values[len(past.Values)-shown:]))+
			m.paint(faint, " last "+words.Seconds(float64(shown*past.StepSeconds))))
	}
	way(green, "in", p.MessagesIn, p.BytesIn, p.pulse.Series[0])
	way(blue, "out", p.MessagesOut, p.BytesOut, p.pulse.Series[1])
	if slowest.Name != "" {
		text := fmt.Sprintf("ack latency: p50 %s, p99 %s",
			words.Seconds(slowest.P50), words.Seconds(slowest.P99))
		if synced > 0 {
			text += "; fsync: p99 " + words.Seconds(synced)
		}
		lines = append(lines, text)
	}
	text := fmt.Sprintf("busiest thread: %s, %.0f%%", busiest.Name, 100*busiest.Busy)
	if lasts > 0 {
		text += "; at the current rate, a disk will be full in " + words.Seconds(lasts)
	}
	return append(lines, text)
}

// nodesUp is "3 nodes" when all are up, and "2 of 3 nodes up" otherwise.
func nodesUp(brokers []report.Broker) string {
	all := counted(len(brokers), "node")
	if up := len(responding(brokers)); up < len(brokers) {
		return fmt.Sprintf("%d of %s up", up, all)
	}
	return all
}

// lowestFreeSpace describes the disk with the least free space. A sum would hide a full disk.
func lowestFreeSpace(brokers []report.Broker) string {
	up := responding(brokers)
	if len(up) == 0 {
		return "free space unknown"
	}
	lowest := slices.MinFunc(up, func(a, b report.Broker) int {
		return cmp.Compare(a.DiskFreeBytes, b.DiskFreeBytes)
	})
	text := words.Bytes(float64(lowest.DiskFreeBytes)) + " free"
	if len(brokers) > 1 {
		text += fmt.Sprintf(" (lowest, node %d)", lowest.Node)
	}
	return text
}

func responding(brokers []report.Broker) []report.Broker {
	return slices.DeleteFunc(slices.Clone(brokers), func(b report.Broker) bool {
		return b.Error != ""
	})
}

// silentNodes names the nodes that have not responded.
func silentNodes(brokers []report.Broker) (names []string) {
	for _, b := range brokers {
		if b.Error != "" {
			names = append(names, fmt.Sprint("node ", b.Node))
		}
	}
	return names
}

// blocks draws a sparkline with one column per value.
func blocks(values []float32) string {
	heights, drawn := []rune("▁▂▃▄▅▆▇█"), make([]rune, len(values))
	most := slices.Max(append([]float32{1}, values...))
	for i, v := range values {
		drawn[i] = heights[int(max(v, 0)/most*7+0.5)]
	}
	return string(drawn)
}

// ordered sorts a name-ordered list by one metric, descending.
func ordered[T any](list []T, order int, figures func(T) [3]float64) []T {
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int {
		return cmp.Compare(figures(b)[order], figures(a)[order])
	})
}

func (m *topModel) topics(room int) []string {
	list := ordered(m.picture.Topics, m.order, func(t report.TopicActivity) [3]float64 {
		return [3]float64{t.MessagesIn, float64(t.SizeBytes)}
	})
	return m.choices(room, topicTable(list),
		func(i int) topSubject { return topSubject{topic: list[i].Name} })
}

func (m *topModel) groups(room int) []string {
	list := ordered(m.picture.Groups, m.order, func(g report.GroupActivity) [3]float64 {
		return [3]float64{g.LagSeconds, float64(pending(g))}
	})
	return m.choices(room, groupTable(list),
		func(i int) topSubject { return topSubject{group: list[i].Name} })
}

// shards lists the busiest shards first. Its rows have no details, so they can't be selected.
func (m *topModel) shards(room int) []string {
	if room < tableLinesMin {
		return nil
	}
	table := shardTable(ordered(operate.Shards(m.picture.Brokers), m.order, func(s operate.Shard) [3]float64 {
		load := math.Round(100 * s.Load) // as shown, so that idle shards keep their order
		return [3]float64{load, load}
	}))
	table.rows = slices.DeleteFunc(table.rows, func(row []string) bool { return !m.matches(row) })
	lines, _ := m.table(room, table)
	return lines
}

func (m *topModel) clients(room int) []string {
	list := m.picture.clients.Items
	return m.choices(room, topTable{connectionColumns, connectionRows(list)},
		func(i int) topSubject { return topSubject{connection: list[i].ID} })
}

type topTable struct {
	header []string
	rows   [][]string
}

func (t *topTable) add(cells ...any) {
	var row []string
	for _, c := range cells {
		row = append(row, fmt.Sprint(c))
	}
	t.rows = append(t.rows, row)
}

func topicTable(list []report.TopicActivity) topTable {
	table := topTable{header: []string{"TOPIC", "PARTITIONS", "IN/S", "OUT/S", "SIZE"}}
	for _, t := range list {
		table.add(t.Name, t.Partitions, words.Count(t.MessagesIn), words.Count(t.MessagesOut),
			words.Bytes(float64(t.SizeBytes)))
	}
	return table
}

func groupTable(list []report.GroupActivity) topTable {
	table := topTable{header: []string{"GROUP", "CONSUMERS", "TIME LAG", "LAG", "GROWTH/S", "TOPICS"}}
	queues := slices.ContainsFunc(list, func(g report.GroupActivity) bool { return g.Jobs != nil })
	if queues {
		table.header = append(table.header, "READY", "IN FLIGHT", "RETRYING", "ACKS/S", "FAILS/S")
	}
	count := func(n int64) string { return words.Count(float64(n)) }
	for _, g := range list {
		row := []any{g.Name, g.Members, words.Seconds(g.LagSeconds), count(pending(g)),
			fmt.Sprintf("%+d", int64(math.Round(g.Growth))),
			strings.Join(slices.Sorted(maps.Keys(g.Topics)), ",")}
		if j := g.Jobs; j != nil {
			row = append(row, count(j.Ready), count(j.InFlight), count(j.Retrying),
				words.Count(j.Acks), words.Count(j.Failures))
		} else if queues {
			row = append(row, "-", "-", "-", "-", "-")
		}
		table.add(row...)
	}
	return table
}

// pending is a group's lag, without the jobs that a queue group has already finished.
func pending(g report.GroupActivity) int64 {
	if j := g.Jobs; j != nil {
		return j.Ready + j.InFlight + j.Retrying
	}
	return g.Lag
}

// choices draws the rows that match the filter, and makes the visible ones selectable.
func (m *topModel) choices(room int, all topTable, subject func(row int) topSubject) []string {
	t, subjects := topTable{header: all.header}, []topSubject{}
	for i, row := range all.rows {
		if m.matches(row) {
			t.rows, subjects = append(t.rows, row), append(subjects, subject(i))
		}
	}
	lines, shown := m.table(room, t)
	if i := slices.Index(subjects[:shown], m.cursor); i >= 0 {
		lines[1+i] = m.paint(reverse, lines[1+i])
	}
	m.rows = append(m.rows, subjects[:shown]...)
	return lines
}

func (m *topModel) matches(row []string) bool {
	return strings.Contains(strings.Join(row, " "), m.filter)
}

// tableLinesMin covers a table's header, one row and a blank line.
const tableLinesMin = 3

// table draws a table within a line limit that includes a trailing blank line.
func (m *topModel) table(room int, t topTable) (lines []string, shown int) {
	rows, shown := t.rows, len(t.rows)
	if fit := max(room-tableLinesMin, 0); shown > fit+1 {
		rows, shown = append(rows[:fit:fit], []string{fmt.Sprintf("and %d more", shown-fit)}), fit
	}
	var text strings.Builder
	_ = (&session{out: &text}).table(t.header, rows) // writes to a builder can't fail
	lines = strings.Split(text.String(), "\n")
	lines[0] = m.paint(bold, lines[0])
	return lines, shown
}
