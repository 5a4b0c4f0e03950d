// Package operate implements administrative operations on top of the Go client. The CLI and the
// admin API both use it, so they behave the same.
package operate

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Overview is the current state of a cluster.
type Overview struct {
	report.Traffic
	Time     time.Time              `json:"time"`
	Findings []alert.Finding        `json:"findings" doc:"The active alerts, critical ones first."`
	Brokers  []report.Broker        `json:"brokers"`
	Topics   []report.TopicActivity `json:"topics" doc:"The first 1,000 by name. The rest are combined under the name (others)."`
	Groups   []report.GroupActivity `json:"groups" doc:"The first 1,000 by name. The rest are combined under the name (others)."`

	stopping []uint32 // the nodes that are shutting down
}

// GetOverview queries every broker, sums their metrics and evaluates the alerts.
func GetOverview(ctx context.Context, a *pulsemq.Admin) (Overview, error) {
	responses, err := askAll[report.Status](ctx, a, report.OfStatus, nil)
	if err != nil {
		return Overview{}, err
	}
	var all []report.Status
	for _, one := range responses {
		b := &one.document.Broker
		if one.err != nil {
			*b = report.Broker{Node: one.NodeID, Stages: []report.Stage{},
				Threads: []report.Thread{},
				Error:   failureText(one.err)}
			one.document.AtConnectionLimit = errors.Is(one.err, pulsemq.ErrTooManyConnections)
		}
		b.Address = net.JoinHostPort(one.Host, strconv.Itoa(int(one.Port)))
		all = append(all, one.document)
	}
	o := merge(all)
	o.nameConsumers(ctx, a, all)
	o.nameRejectedLogins(all)
	return o, nil
}

func merge(all []report.Status) Overview {
	o := Overview{Time: time.Now().UTC(), Findings: alert.Judge(all)}
	topics, groups := map[string]report.TopicActivity{}, map[string]report.GroupActivity{}
	for _, s := range all {
		o.Brokers = append(o.Brokers, s.Broker)
		o.Add(s.Broker.Traffic)
		if s.Stopping {
			o.stopping = append(o.stopping, s.Broker.Node)
		}
		for _, t := range s.Topics {
			others := topics[t.Name]
			t.Add(others.Traffic)
			t.Partitions += others.Partitions
			t.Scheduled += others.Scheduled
			t.SizeBytes += others.SizeBytes
			if !Internal(t.Name) {
				topics[t.Name] = t
			}
		}
		for _, g := range s.Groups {
			others := groups[g.Name]
			g.Queue = g.Queue || others.Queue
			g.Paused = g.Paused || others.Paused
			g.BreakerOpen = g.BreakerOpen || others.BreakerOpen
			g.Limited = g.Limited || others.Limited
			g.Jobs = g.Jobs.Plus(others.Jobs)
			g.Members += others.Members
			g.Lag += others.Lag
			g.LagSeconds = max(g.LagSeconds, others.LagSeconds)
			g.Backlog += others.Backlog
			g.Growth += others.Growth
			g.Arrivals += others.Arrivals
			for topic, lag := range others.Topics {
				g.Topics[topic] += lag
			}
			if !strings.HasPrefix(g.Name, alert.ReplayGroupPrefix) {
				groups[g.Name] = g
			}
		}
	}
	o.Topics, o.Groups = byName(topics), byName(groups)
	return o
}

// Internal reports whether a topic is internal to the broker.
func Internal(topic string) bool { return strings.HasPrefix(topic, "__") }

func byName[T any](m map[string]T) []T {
	list := make([]T, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[name])
	}
	return list
}
