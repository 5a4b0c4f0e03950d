package operate

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAlertsNameTheStoppedConsumer(t *testing.T) {
	const denied = `: client "shop" at 10.0.0.1:2 ("user:a") last got NOT_ALLOWED for topic orders`
	stopped := []string{"GroupStopped" + denied + ". Fix it.", "GroupFallsBehind" + denied + ". Fix it."}
	silent := func(client string) []string {
		return []string{"GroupFallsBehind", "GroupNotReading: no read error is known for client " + client}
	}
	for name, c := range map[string]struct {
		member, host, topic string
		queue               bool
		seconds             float64
		want                []string
	}{
		"a member":       {"shop", "10.0.0.1:1", "orders", false, 90, stopped},
		"a named worker": {"w1", "10.0.0.1:1", "orders", true, 90, stopped},
		"a past error":   {"shop", "10.0.0.1:1", "orders", false, 0, []string{"GroupFallsBehind" + denied, "GroupNotReading" + denied}},
		"another host":   {"shop", "10.0.0.2:1", "orders", true, 90, silent(`"shop" at 10.0.0.2:1`)},
		"another topic":  {"shop", "10.0.0.1:1", "emails", false, 90, silent(`"shop" at 10.0.0.1:1`)},
		"another name":   {"`a`\n", "10.0.0.1:1", "orders", false, 90, silent(`"\x60a\x60\n" at 10.0.0.1:1`)},
	} {
		o := Overview{Findings: []alert.Finding{{Alert: alert.GroupStopped, Subject: "g", Next: ". Fix it."},
			{Alert: alert.GroupFallsBehind, Subject: "g"}, {Alert: alert.GroupNotReading, Subject: "g"}}}
		g := &report.GroupActivity{Name: "g", Queue: c.queue, Topics: map[string]int64{c.topic: 1}}
		brokers := []report.Status{{}, {FailedReads: []report.FailedRead{{Client: "shop", Address: "10.0.0.1:2",
			User: "user:a", Topic: "orders", Error: "NOT_ALLOWED", Seconds: c.seconds}}}}
		o.explainGroup(g, []pulsemq.GroupMember{{ClientName: c.member, Host: c.host}}, failedReadsOf(g, brokers))
		var got []string
		for _, f := range o.Findings {
			got = append(got, f.Alert+f.Detail+f.Next)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
