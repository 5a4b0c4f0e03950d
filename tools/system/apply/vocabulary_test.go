package apply

// Files and drift draw on few names, so that they often concern the same object.
var (
	topicNames = []string{"audit.log", "orders.eu", "orders.us", queueName}
	groupNames = []string{"billing", "refunds", queueName}
	userNames  = []string{"user:alice", "user:bob"}
	adminNames = []string{"user:ops", "user:root"}
	// clientNames are the principals that can have roles, grants and lockouts.
	clientNames   = []string{"user:alice", "user:bob", tokenName, tokenGroup}
	roleNames     = []string{"role:readers", "role:writers"}
	aclPrincipals = []string{"User:alice", "User:alice", "User:bob", "User:*", "Role:readers"}
	scheduleNames = []string{"report", "cleanup"}

	deadLetterTopics = []string{deadLetterTopic, queueName + ".dead"}
)

const (
	queueName       = "emails" // the topic that a file lists under queues
	deadLetterTopic = "failed"
	deadLetterKey   = "dead.letter.topic"

	// These principals run pulsectl. Every file with an access section lists them.
	viewer   = "user:viewer"
	deployer = "user:deploy"
	// The reviewer has the read-only permissions for a complete diff. They include ACLs, so only some histories have it.
	reviewer = "user:review"

	// The token's principal needs no entry to sign in, and belongs to tokenGroup.
	tokenName  = "token:ci"
	tokenGroup = "group:team"
)

var grants = []string{
	"consume on topic:orders.*", "consume on topic:audit.log", "consume on topic:*", "produce on topic:orders.eu",
	"produce on topic:*", "manage on topic:orders.*", "see on topic:*", "join on group:billing", "join on group:*",
	"produce on transaction:shop-*", "operate on cluster",
}

// deployerGrants are what the deployer has in addition to a built-in role. Some combinations allow every change.
var deployerGrants = []string{
	"produce on topic:*", "consume on topic:*", "join on group:*", "secure on cluster",
	"manage on topic:orders.*", "manage on topic:emails*", "manage on group:billing",
}

// setting has the values that files and drift give a setting, in the broker's spelling.
type setting struct {
	key    string
	values []string
}

// keepingSettings decide how long a topic keeps messages. Each value keeps more than the one before it, and
// the default is among them.
var keepingSettings = []setting{
	{"retention.ms", []string{"1h", "1d", "7d", "30d", "unlimited"}},
	{"retention.bytes", []string{"16MiB", "1GiB", "unlimited"}},
	{"retention.unfinished", []string{"delete", "keep", "reject-producers"}},
	{"message.ttl.ms", []string{"1h", "1d", "unlimited"}},
	{"queue.expired", []string{"drop", "dead-letter"}},
	{"durability", []string{"none", "batch", "sync"}},
}

// compactionSettings are like keepingSettings, but only affect a compacted topic.
var compactionSettings = []setting{
	{"min.compaction.lag.ms", []string{"0s", "1h", "1d"}},
	{"max.compaction.lag.ms", []string{"7d", "30d", "unlimited"}},
	{"delete.retention.ms", []string{"1h", "1d", "7d"}},
}

var cleanupPolicy = setting{"cleanup.policy", []string{"delete", "compact", "compact,delete"}}

var otherTopicSettings = []setting{
	{"flush.ms", []string{"5ms", "1s"}},
	{"flush.bytes", []string{"64KiB"}},
	{"retention.strict", []string{"true", "false"}},
	{"segment.bytes", []string{"4MiB"}},
	{"segment.ms", []string{"1h", "unlimited"}},
	{"max.message.bytes", []string{"64KiB", "512KiB"}},
	{"message.timestamp.type", []string{"create", "append"}},
	{"message.timestamp.ahead.max.ms", []string{"1h", "1d"}},
	{"compression.validate", []string{"true"}},
	{"producer.overload", []string{"reject", "delay"}},
	{"queue.window.max", []string{"1000"}},
	{"queue.ack.timeout.ms", []string{"1m"}},
	{"queue.max.deliveries", []string{"3", "5", "unlimited"}},
	{"queue.backoff.ms", []string{"0s", "1s,1m"}},
	{"queue.backoff.jitter.percent", []string{"10"}},
	{"queue.attempts", []string{"relaxed"}},
	{"queue.priorities", []string{"2"}},
	{"queue.groups", []string{"billing,emails,refunds"}},
	{"queue.error.max.bytes", []string{"64"}},
	{"queue.failures.max", []string{"64"}},
	{"dead.letter.topic", []string{deadLetterTopic}},
	{"dedup.window.ms", []string{"0s", "1h"}},
	{"local.retention.ms", []string{"1d"}},
	{"local.retention.bytes", []string{"1GiB"}},
	{"remote.restore.point.ms", []string{"1h"}},
}

// jobKinds are the messages that filters tell apart. Each has a header of that name.
var jobKinds = []string{"refund", "sale"}

var groupFilter = setting{"filter", []string{"header.refund=yes", "header.sale=yes", "header.refund=yes or header.sale=yes"}}

var otherGroupSettings = []setting{
	{"order", []string{"key", "none"}},
	{"max.in.flight", []string{"500"}},
	{"max.rate", []string{"100000"}},
	{"key.max.in.flight", []string{"50"}},
	{"key.max.rate", []string{"100000"}},
	{"breaker.failure.percent", []string{"50"}},
	{"breaker.deliveries", []string{"100"}},
	{"breaker.pause.ms", []string{"1m"}},
	{"queue.max.deliveries", []string{"3"}},
	{"queue.backoff.ms", []string{"1s,1m"}},
	{"queue.backoff.jitter.percent", []string{"10"}},
	{"dead.letter.topic", []string{deadLetterTopic}},
}

// temporaryGroupSettings can drift, but a file neither has nor resets them.
var temporaryGroupSettings = []setting{
	{"paused", []string{"true", "false"}},
	{"filter.backlog", []string{"drop"}},
}
