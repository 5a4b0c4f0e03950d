package alert

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
)

func TestAdviceNamesOnlyGroupsThatAreSafeInAShell(t *testing.T) {
	a := &Alert{Scope: Group, Next: "Run `pulsectl queue resume %s`."}
	for group, shown := range map[string]string{
		"billing.eu-1": "billing.eu-1",
		"two words":    "GROUP",
		"a;b":          "GROUP",
		"a`b":          "GROUP",
		"--execute":    "GROUP",
		Others:         "GROUP",
	} {
		if got, want := a.NextOf(group), "Run `pulsectl queue resume "+shown+"`."; got != want {
			t.Errorf("group %q: got %q, want %q", group, got, want)
		}
	}
}

func TestNoAlertRecommendsAStepThatLosesJobs(t *testing.T) {
	// Without a queue group, retention.unfinished=keep protects nothing.
	loses := regexp.MustCompile(`retention.unfinished=(delete|keep)|(queue|dlq) (purge|discard)|--discard|pulsectl (topic|group) delete|` +
		`(?i:(discard|drop|cancel) them|abort it|trim (the )?topic|shorten the retention|delete (unused )?(topics|groups))`)
	for _, a := range Table {
		if step := loses.FindString(a.Next + a.others); step != "" {
			t.Errorf("%s recommends %q", a.Name, step)
		}
	}
}

func TestAlertsOfTheBucketNameTheirCause(t *testing.T) {
	findings := Judge([]report.Status{
		{Broker: report.Broker{Node: 1}, Remote: report.Remote{Problem: "a passing error"},
			Signals: report.Signals{"pulsemq_topic_remote_overdue_seconds": {"t": 1200}}},
		{Broker: report.Broker{Node: 2}, Remote: report.Remote{Problem: "denied"}, Blockers: map[string]string{"t": "billing-1"},
			Signals: report.Signals{"min_over_time(pulsemq_remote_unavailable[1m])": {"": 1}}},
	})
	var details []string
	for _, f := range findings {
		details = append(details, f.Detail)
	}
	want := []string{"its checks have failed for a minute: denied",
		`unprotected for 20 min: the open transaction "billing-1" blocks it`}
	if !slices.Equal(details, want) {
		t.Errorf("got %q, want %q", details, want)
	}
}

func TestAFullDiskNamesTheBucketAtOnce(t *testing.T) {
	findings := Judge([]report.Status{{Broker: report.Broker{Node: 1}, Remote: report.Remote{Problem: "denied"},
		Signals: report.Signals{"pulsemq_storage_full": {"": 1}}}})
	if len(findings) != 1 || !strings.HasSuffix(findings[0].Detail, "cannot use the bucket: denied") {
		t.Errorf("got %+v, want a full disk with the bucket's error", findings)
	}
}

func TestAFullDiskBlamesNeitherOneCauseNorAllProducers(t *testing.T) {
	full := Table[slices.IndexFunc(Table, func(a *Alert) bool { return a.Name == "DiskFull" })]
	if !strings.Contains(full.Meaning, "inodes") || !strings.Contains(full.Meaning, "majority") || !strings.Contains(full.Next, "df -i") {
		t.Errorf("got %q and %q, want inodes as a cause, and rejections only without a majority", full.Meaning, full.Next)
	}
}

func TestARaisedFailureTimeoutNamesTheSilentNode(t *testing.T) {
	for _, c := range []struct {
		count, first float64
		want         string
	}{
		{1, 4, "node 4 has repeatedly been silent"},
		{3, 2, "3 nodes have repeatedly been silent, including node 2"},
		{1, 0, "another node has repeatedly been silent"},
	} {
		signals := report.Signals{"pulsemq_failure_unsteady_nodes": {"": c.count}, "pulsemq_failure_timeout_seconds": {"": 1}}
		if c.first != 0 {
			signals["pulsemq_failure_unsteady_node"] = map[string]float64{"": c.first}
		}
		findings := Judge([]report.Status{{Broker: report.Broker{Node: 1}, Signals: signals}})
		if len(findings) != 1 || !strings.HasPrefix(findings[0].Detail, c.want) {
			t.Errorf("got %+v, want %q", findings, c.want)
		}
	}
}
