package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// keepsUpSeconds is the lag below which a group counts as keeping up, as in the console.
const keepsUpSeconds = 15

// failingShare is the share of failed attempts from which a queue group counts as failing.
const failingShare = 0.1

// topSubject identifies the subject of a row in top. At most one field is set.
type topSubject struct{ topic, group, connection string }

// topDetail is the data that is fetched only while a subject's details are shown.
type topDetail struct {
	of      topSubject
	tables  []topTable
	err     error
	missing error // why the tables are incomplete
}

func takeDetail(ctx context.Context, a *pulsemq.Admin, of topSubject) topDetail {
	d := topDetail{of: of}
	switch {
	case of.topic != "":
		d.tables, d.err = topicDetail(ctx, a, of.topic)
	case of.group != "":
		a = a.Partial()
		d.tables, d.err = groupDetail(ctx, a, of.group)
		d.missing = a.Missing()
	case of.connection != "":
		d.tables, d.err = connectionDetail(ctx, a, of.connection)
	}
	return d
}

// topicDetail lists the largest partitions first, to reveal hot keys.
func topicDetail(ctx context.Context, a *pulsemq.Admin, topic string) ([]topTable, error) {
	d, err := a.DescribeTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(d.Partitions, func(a, b pulsemq.PartitionDescription) int {
		return cmp.Compare(b.SizeBytes, a.SizeBytes)
	})
	partitions := topTable{header: []string{"PARTITION", "LEADER", "MESSAGES", "SIZE"}}
	for _, p := range d.Partitions {
		if p.Err != nil {
			partitions.add(p.Number, nodeList(p.Leader), "?", "?")
			continue
		}
		partitions.add(p.Number, p.Leader, p.HighWatermark-p.LogStartOffset,
			words.Bytes(float64(p.SizeBytes)))
	}
	if reportsShards(d.Partitions) {
		partitions.header = append(partitions.header, shardColumns...)
		for i, p := range d.Partitions {
			partitions.rows[i] = append(partitions.rows[i], shardCells(p.Shard)...)
		}
	}
	list, err := operate.ListConnections(ctx, a,
		report.ConnectionQuery{Topic: topic, Limit: report.ConnectionsMax})
	writers := topTable{header: []string{"PRODUCER", "USER", "ADDRESS", "IN/S, ALL TOPICS"}}
	for _, c := range list.Items {
		writers.add(cmp.Or(c.Name, c.ID), c.User, c.Address, words.Bytes(c.BytesIn))
	}
	return []topTable{writers, partitions}, err
}

func groupDetail(ctx context.Context, a *pulsemq.Admin, group string) ([]topTable, error) {
	d, err := a.DescribeGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	members := topTable{header: []string{"CONSUMER", "ADDRESS", "PARTITIONS", "LAST SEEN"}}
	for _, m := range d.Members {
		members.add(cmp.Or(m.ClientName, m.ID), m.Host, len(m.Partitions),
			words.Seconds(m.Heard.Seconds())+" ago")
	}
	offsets, err := a.GroupOffsets(ctx, group)
	slices.SortStableFunc(offsets, func(a, b pulsemq.GroupOffset) int {
		return cmp.Compare(b.Lag(), a.Lag())
	})
	partitions := topTable{header: []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG"}}
	for _, o := range offsets {
		if o.Err != nil {
			partitions.add(o.Topic, o.Partition, "?", "?", "?")
			continue
		}
		partitions.add(o.Topic, o.Partition, o.Committed, o.HighWatermark, o.Lag())
	}
	return []topTable{members, partitions}, err
}

func connectionDetail(ctx context.Context, a *pulsemq.Admin, id string) ([]topTable, error) {
	c, err := operate.CloseConnection(ctx, a, id, false) // the dry run only finds it
	more := topTable{header: []string{"VERSION", "IDLE", "RECEIVED", "SENT", "WAITING", "PRODUCES TO"}}
	more.add(c.Version, words.Seconds(c.IdleSeconds), words.Bytes(float64(c.BytesReceived)),
		words.Bytes(float64(c.BytesSent)), words.Bytes(float64(c.BytesWaiting)),
		strings.Join(c.Writes, ","))
	return []topTable{{connectionColumns, connectionRows([]report.Connection{c})}, more}, err
}

// outlookTable forecasts from a group's last minute, assuming each consumer keeps its current rate.
func outlookTable(g report.GroupActivity) topTable {
	works, outlook := max(0, g.Arrivals-g.Growth), "not catching up"
	switch {
	case g.Backlog == 0 || g.LagSeconds < keepsUpSeconds:
		outlook = "keeping up"
		if j := g.Jobs; j != nil && j.Failures > 0 && j.Failures >= failingShare*(j.Acks+j.Failures) {
			outlook = fmt.Sprintf("failing %.0f%% of attempts", 100*j.Failures/(j.Acks+j.Failures))
		}
	case g.Growth < 0:
		outlook = "will catch up in " + words.Seconds(float64(g.Backlog)/-g.Growth)
	case g.Limited:
		outlook = "at its configured limit"
	case g.Growth > 0 && works > g.Arrivals/100:
		outlook = fmt.Sprintf("needs about %.0f consumers to keep up",
			math.Ceil(float64(g.Members)*g.Arrivals/works))
	}
	table := topTable{header: []string{"ARRIVING/S", "PROCESSED/S", "OUTLOOK"}}
	table.add(words.Count(g.Arrivals), words.Count(works), outlook)
	return table
}

// details renders the detail view, starting with the list rows that relate to the subject.
func (m *topModel) details(room int) (lines []string) {
	p, of := &m.picture, m.subject
	tables := []topTable{
		topicTable(slices.DeleteFunc(slices.Clone(p.Topics), func(t report.TopicActivity) bool {
			return t.Name != of.topic
		})),
		groupTable(slices.DeleteFunc(slices.Clone(p.Groups), func(g report.GroupActivity) bool {
			_, reads := g.Topics[of.topic]
			return !reads && g.Name != of.group
		}))}
	for _, g := range p.Groups {
		if g.Name == of.group && g.Members > 0 && !g.Paused && !g.BreakerOpen {
			tables = append(tables, outlookTable(g))
		}
	}
	if p.detail.of == of {
		if p.detail.err != nil {
			return []string{m.paint(red, "■ "+p.detail.err.Error())}
		}
		if p.detail.missing != nil {
			text := strings.TrimPrefix(p.detail.missing.Error(), "pulsemq: ")
			lines = append(lines, m.paint(red, "■ "+text))
		}
		tables = append(tables, p.detail.tables...)
	}
	var hint []string
	if of.topic != "" && room > 1 {
		hint, room = []string{m.paint(faint, "To find hot keys: pulsectl topic keys "+of.topic)}, room-1
	}
	tables = slices.DeleteFunc(tables, func(t topTable) bool { return len(t.rows) == 0 })
	for i, t := range tables {
		drawn, _ := m.table((room-len(lines))/(len(tables)-i), t)
		lines = append(lines, drawn...)
	}
	return append(lines[:min(len(lines), max(room, 0))], hint...)
}
