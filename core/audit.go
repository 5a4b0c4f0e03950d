package core

// AuditEvent is one line of the audit log. No field ever holds a secret or a record.
type AuditEvent struct {
	Event     string `json:"event"`
	Outcome   string `json:"outcome"`
	Principal string `json:"principal,omitempty"`
	Via       string `json:"via,omitempty"`
	Remote    string `json:"remote,omitempty"`
	Conn      string `json:"conn,omitempty"`
	Object    string `json:"object,omitempty"`
	Detail    string `json:"detail,omitempty"`

	// ForwardedFor is the HTTP caller that Remote claims to act for. Like X-Forwarded-For, it is
	// only as trustworthy as Remote.
	ForwardedFor string `json:"forwarded_for,omitempty"`
}

// APIClient is the client name of a connection that the HTTP API shares among several addresses.
const APIClient = "admin-api"

// APIClientPrefix starts the client name of a connection that the HTTP API opens for a caller. The
// caller's IP address follows it.
const APIClientPrefix = APIClient + " for "

// The event types of the audit log.
const (
	AuditLogin       = "login"
	AuditAccess      = "access"      // a permission was used for the first time, or was missing
	AuditChange      = "change"      // a change to topics, groups or nodes
	AuditPolicy      = "policy"      // a change of users, secrets, grants or quotas
	AuditCertificate = "certificate" // certificate files were reloaded
	AuditStart       = "start"
)

// The outcomes of an audit event.
const (
	AuditOK      = "ok"
	AuditDenied  = "denied"
	AuditFailed  = "failed"
	AuditEnded   = "ended"
	AuditUnknown = "unknown" // the client did not wait for the response
)

// Auditor writes the audit log. Any thread may call Record, which never waits for the disk.
type Auditor interface {
	Record(AuditEvent)
}
