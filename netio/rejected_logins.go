package netio

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
)

const (
	// rejectedLoginTTL outlasts the five minutes that Kubernetes waits before it restarts a failing container.
	rejectedLoginTTL = int64(10 * time.Minute)
	// rejectedLoginsMax bounds the entries of a reactor. A new one replaces the oldest.
	rejectedLoginsMax = 32
)

// RejectedLogin is the latest failed login of one principal from one host.
type RejectedLogin struct {
	// Principal is empty if the client claimed a name that doesn't exist, which may be a mistyped password.
	Principal    string
	Host, Client string
	Age          time.Duration

	last int64 // Reactor.Uptime
}

// rejectedLogins lists a reactor's failed logins, the oldest first.
type rejectedLogins []RejectedLogin

func (l *rejectedLogins) record(principal, remote, client string, now int64) {
	entry := RejectedLogin{Principal: principal, Host: remote, Client: client, last: now}
	if host := access.HostOf(remote); host.IsValid() {
		entry.Host = host.String()
	}
	*l = slices.DeleteFunc(*l, func(old RejectedLogin) bool { return old.Principal == principal && old.Host == entry.Host })
	if len(*l) == rejectedLoginsMax {
		*l = slices.Delete(*l, 0, 1)
	}
	*l = append(*l, entry)
}

// recent returns a copy of the entries, with their ages.
func (l *rejectedLogins) recent(now int64) (list []RejectedLogin) {
	*l = slices.DeleteFunc(*l, func(old RejectedLogin) bool { return now-old.last > rejectedLoginTTL })
	for _, entry := range *l {
		entry.Age = time.Duration(now - entry.last)
		list = append(list, entry)
	}
	return list
}
