package operate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/core"
)

// namedLoginsMax keeps an alert's detail to a few lines.
const namedLoginsMax = 3

// nameRejectedLogins adds the recent failed logins to the alerts about groups without consumers. A client that
// can't authenticate never names its group, so the alert can only suggest that they are related.
func (o *Overview) nameRejectedLogins(brokers []report.Status) {
	logins := rejectedLogins(brokers)
	if len(logins) == 0 {
		return
	}
	var names []string
	for _, r := range logins[:min(len(logins), namedLoginsMax)] {
		user := "an unknown user"
		if r.User != "" {
			user = alert.Quote(r.User)
		}
		names = append(names, fmt.Sprintf("%s (client %s at %s, %s ago)", user, alert.Quote(r.Client), r.Host, words.Seconds(r.Seconds)))
	}
	if more := len(logins) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	for i := range o.Findings {
		if f := &o.Findings[i]; f.Alert == alert.GroupWithoutMembers {
			f.Detail += "; sign-ins were rejected for " + strings.Join(names, ", ")
			f.Next += " If their sign-ins are rejected, give them the current password or token, or enable their user."
		}
	}
}

// rejectedLogins returns the latest failure of each principal, the most recent first. All unknown users count as one.
// It leaves out the HTTP API's sign-ins, which usually come from people at the console.
func rejectedLogins(brokers []report.Status) (logins []report.RejectedLogin) {
	for i := range brokers {
		logins = append(logins, brokers[i].RejectedLogins...)
	}
	slices.SortStableFunc(logins, func(a, b report.RejectedLogin) int { return cmp.Compare(a.Seconds, b.Seconds) })
	seen := map[string]bool{}
	return slices.DeleteFunc(logins, func(r report.RejectedLogin) bool {
		if strings.HasPrefix(r.Client, core.APIClient) {
			return true
		}
		repeated := seen[r.User]
		seen[r.User] = true
		return repeated
	})
}
