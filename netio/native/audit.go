package native

import (
	"fmt"
	"log/slog"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// accessChanges is the log attribute for a change of users and grants.
type accessChanges []proto.AccessChange

// LogValue returns only the number of changes, so that password verifiers stay out of the broker's
// log.
func (c accessChanges) LogValue() slog.Value { return slog.IntValue(len(c)) }

// audit writes a change to the audit log. Its first attribute identifies the changed object.
func (s *session) audit(c *change, outcome string) {
	object, detail := "", c.message
	for i := 0; i+1 < len(c.attrs); i += 2 {
		key, value := c.attrs[i], c.attrs[i+1]
		if changes, ok := value.(accessChanges); ok {
			s.auditAccess(changes, outcome)
			return
		}
		if i == 0 {
			object = fmt.Sprintf("%v:%v", key, value)
		} else {
			detail += fmt.Sprintf(", %v %v", key, value)
		}
	}
	s.conn.Audit(core.AuditChange, outcome, object, detail)
}

func (s *session) auditAccess(changes accessChanges, outcome string) {
	for i := range changes {
		if name, valid := access.ChangedPrincipal(&changes[i]); valid {
			s.conn.Audit(core.AuditPolicy, outcome, name, access.ChangeText(&changes[i]))
		}
	}
}
