package main

import (
	"fmt"
	"iter"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// fakeListing yields an internal item and count ordinary ones, and then err unless it is nil.
func fakeListing[T any](internal string, count int, err error, named func(string) T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		more := yield(named(internal), nil)
		for i := 0; more && i < count; i++ {
			more = yield(named(fmt.Sprint("name-", i)), nil)
		}
		if more && err != nil {
			yield(named(""), err)
		}
	}
}

func TestHealthCountsTheTopicsAndGroupsThatTheOverviewCombines(t *testing.T) {
	const note = "Some topics or groups have no metrics of their own, and share the alerts of (others).\n"
	for _, c := range []struct {
		firstTopic, firstGroup string // of the overview's 101 rows
		listErr                error
		want                   string
	}{
		{alert.Others, alert.Others, nil, "1 node, 1500 topics, 1200 groups.\n" + note},
		{alert.Others, "mailer", nil, "1 node, 1500 topics, 101 groups.\n" + note},
		{"orders", alert.Others, nil, "1 node, 101 topics, 1200 groups.\n" + note},
		{alert.Others, alert.Others, pulsemq.ErrNotAllowed, "1 node.\n" + note},
		{"orders", "mailer", pulsemq.ErrNotAllowed, "1 node, 101 topics, 101 groups.\n"},
	} {
		o := operate.Overview{Brokers: make([]report.Broker, 1), Topics: make([]report.TopicActivity, 101),
			Groups: make([]report.GroupActivity, 101)}
		o.Topics[0].Name, o.Groups[0].Name = c.firstTopic, c.firstGroup
		topics := fakeListing("__groups", 1500, c.listErr, func(name string) pulsemq.Topic { return pulsemq.Topic{Name: name} })
		groups := fakeListing(alert.ReplayGroupPrefix+"orders", 1200, c.listErr,
			func(name string) pulsemq.GroupListing { return pulsemq.GroupListing{Group: name} })
		if got, want := allIsWell(&o, topics, groups), "All is well: "+c.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
