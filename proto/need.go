package proto

// Need is what a principal has to have for a command, from proto/schema/access.yaml. RightNone
// stands where it needs nothing.
type Need struct {
	// Listed says that the table has the command. One that is not listed is allowed to nobody.
	Listed bool
	// Open commands are served before a login.
	Open bool

	Topic   Right // on each topic that the request names
	Group   Right
	Cluster Right
	// Managers says that manage on the group, with see on the topic, does as well.
	Managers bool
}

// Need says which rights the command needs.
func (c Command) Need() Need { return needs[c&0x7f] }

// The mechanisms of AUTH.
const (
	MechanismSCRAM       = "SCRAM-SHA-256"
	MechanismBearer      = "BEARER"
	MechanismPlain       = "PLAIN"
	MechanismOAuthBearer = "OAUTHBEARER"
)

// The shape of every SCRAM verifier. It is the same for all users, because another one would tell
// who exists.
const (
	ScramIterations = 4096
	ScramSaltBytes  = 16
)

// SecretPrefix begins the secrets that clients make up. No name of a principal begins with it.
const SecretPrefix = "pmq_"
