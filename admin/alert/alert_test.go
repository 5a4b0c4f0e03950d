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
