package netio

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// Audit records an audit event for the connection. For an anonymous connection, it records only denials,
// and only while a deny ACL applies.
func (c *Conn) Audit(event, outcome, object, detail string) {
	if c.Principal != Anonymous || outcome == core.AuditDenied && !c.Unrestricted() {
		c.audit(c.Identity(), core.AuditEvent{Event: event, Outcome: outcome, Object: object,
			Detail: detail})
	}
}

func (c *Conn) audit(id *access.Identity, e core.AuditEvent) {
	e.Principal, e.Via, e.Remote = id.Name, id.Via, c.Remote()
	e.Conn = fmt.Sprintf("%d.%d.%d", c.reactor.index, c.ref.Slot, c.ref.Serial)
	if caller, is := strings.CutPrefix(c.Client.Name, core.APIClientPrefix); is {
		if address, err := netip.ParseAddr(caller); err == nil {
			e.ForwardedFor = address.WithZone("").String()
		}
	}
	c.reactor.auth.Audit.Record(e)
}

var anonymousIdentity = &access.Identity{Name: Anonymous.Name}

// Identity returns the connection's authenticated identity.
func (c *Conn) Identity() *access.Identity { return cmp.Or(c.login.identity, anonymousIdentity) }
