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

	// ForwardedFor is the HTTP caller that Remote says it acts for. Like X-Forwarded-For, it is only
	// as trustworthy as Remote.
	ForwardedFor string `json:"forwarded_for,omitempty"`
}

// APIClientPrefix starts the client name of a connection that the HTTP API opens for a caller. The
// caller's IP address follows it.
const APIClientPrefix = "admin-api for "

// What the audit log tells of.
const (
	AuditLogin       = "login"
	AuditAccess      = "access"      // a right was used for the first time, or was missing
	AuditChange      = "change"      // of topics, groups, nodes
	AuditPolicy      = "policy"      // a change of users, secrets, grants or quotas
	AuditCertificate = "certificate" // files were read anew
	AuditStart       = "start"
)

// What became of it.
const (
	AuditOK      = "ok"
	AuditDenied  = "denied"
	AuditFailed  = "failed"
	AuditEnded   = "ended"
	AuditUnknown = "unknown" // its client has not waited for the answer
)

// Auditor is the port to the audit log. Any thread may call Record, which never waits for the disk.
type Auditor interface {
	Record(AuditEvent)
}
