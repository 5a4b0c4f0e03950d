package operate

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
)

func TestAGroupWithoutConsumersNamesTheRejectedLogins(t *testing.T) {
	findings := []alert.Finding{{Alert: alert.GroupWithoutMembers, Detail: "lag is 3", Next: "Start its consumers."},
		{Alert: alert.GroupFallsBehind, Detail: "behind"}}
	o := Overview{Findings: slices.Clone(findings)}
	if o.nameRejectedLogins([]report.Status{{}}); !slices.Equal(o.Findings, findings) {
		t.Errorf("without rejected logins, the alerts changed to %v", o.Findings)
	}
	o.nameRejectedLogins([]report.Status{
		{RejectedLogins: []report.RejectedLogin{{User: "user:shop", Host: "10.0.0.1", Client: "shop", Seconds: 9},
			{User: "user:ada", Client: "admin-api for 10.0.0.7", Seconds: 1},
			{User: "user:old", Seconds: 500}, {Host: "10.0.0.9", Client: "`x`", Seconds: 5}}},
		{RejectedLogins: []report.RejectedLogin{{User: "user:shop", Host: "10.0.0.2", Client: "shop", Seconds: 2},
			{User: "token:a", Host: "::1", Client: "a", Seconds: 30}}}})
	const want = `lag is 3; sign-ins were rejected for "user:shop" (client "shop" at 10.0.0.2, 2 s ago), ` +
		`an unknown user (client "\x60x\x60" at 10.0.0.9, 5 s ago), "token:a" (client "a" at ::1, 30 s ago), and 1 more`
	if got := o.Findings[0]; got.Detail != want || !strings.Contains(got.Next, "current password") || o.Findings[1] != findings[1] {
		t.Errorf("got %v, want only the first alert to say %s", o.Findings, want)
	}
}
