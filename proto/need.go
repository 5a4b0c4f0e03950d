package proto

// Need lists the permissions that a command requires, from proto/schema/access.yaml. RightNone
// means that none is required.
type Need struct {
	// Listed is true if the table has the command. An unlisted command is always denied.
	Listed bool
	// Open commands are allowed before authentication.
	Open bool

	Topic   Right // on each topic that the request names
	Group   Right
	Cluster Right
	// Managers is true if manage on the group plus see on the topic is also sufficient.
	Managers bool
}

// Need returns the permissions that the command requires.
func (c Command) Need() Need { return needs[c&0x7f] }

// The mechanisms of AUTH.
const (
	MechanismSCRAM       = "SCRAM-SHA-256"
	MechanismBearer      = "BEARER"
	MechanismPlain       = "PLAIN"
	MechanismOAuthBearer = "OAUTHBEARER"
)

// The parameters of the SCRAM verifiers that PulseMQ's tools create. They are the same for all
// users, because a difference reveals that a user exists.
const (
	ScramIterations = 4096
	ScramSaltBytes  = 16
)

// SecretPrefix starts every generated password. No principal's name starts with it.
const SecretPrefix = "pmq_"
