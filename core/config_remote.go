package core

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

// RemoteConfig configures the bucket that tiered topics are uploaded to.
type RemoteConfig struct {
	URL         string // if empty, a standalone broker uses its data directory, and a cluster has no bucket
	Endpoint    string // if empty, Amazon S3
	Region      string // if empty, the server is asked
	CA          string // if empty, the system's certificates
	Credentials string // a file, RemoteCredentialsEnv or RemoteCredentialsIAM
	Memory      Size   // total for all shards
	CopyRate    Size   // per second
	FetchRate   Size   // per second
	// VerifyInterval is the time in which every object is downloaded and checked. It may be unlimited.
	VerifyInterval time.Duration
	// SweepInterval is how often a leader deletes its partition's expired objects.
	SweepInterval time.Duration
	// Topics holds the defaults of the topic settings.
	Topics TopicRemoteConfig
}

// TopicRemoteConfig holds a topic's settings for tiered storage.
type TopicRemoteConfig struct {
	Enabled             bool
	LocalRetentionTime  time.Duration
	LocalRetentionBytes Size // per partition
	RestorePointTime    time.Duration
}

// The values of remote.credentials that are not file names.
const (
	RemoteCredentialsEnv = "env"
	RemoteCredentialsIAM = "iam"
)

const (
	// RemoteDir is a standalone broker's default bucket, inside its data directory.
	RemoteDir = "remote"

	// RemoteOverdueIntervals is how many times remote.restore.point.ms a change may go without a
	// restore point before an alert fires.
	RemoteOverdueIntervals = 3

	// remoteMemoryShare sets the default of remote.memory.
	remoteMemoryShare = 16
	// RemoteMemoryPerShardMin holds the largest object twice: once to upload and once to read.
	RemoteMemoryPerShardMin = 48 * MiB
)

var (
	localRetentionTimeDomain  = inMillis(orUnlimited(durationRange(0, tenYears)))
	localRetentionBytesDomain = orUnlimited(sizeRange(0, 1024*TiB))
	restorePointDomain        = inMillis(durationRange(10*time.Second, 30*Day))
	remoteRateDomain          = orUnlimited(sizeRange(64*KiB, TiB))
)

var remoteKeys = []Key{
	{"remote.url", "auto", textOrAuto("URL or path", remoteURLProblem),
		"Where tiered topics are uploaded: `s3://BUCKET/PREFIX`, or a directory. All nodes of a cluster must use the same place. On a standalone broker, `auto` is the `remote` directory inside storage.data-dir. A cluster has no default.",
		func(c *Config) any { return &c.Remote.URL }},
	{"remote.endpoint", "auto", textOrAuto("URL", remoteEndpointProblem),
		"Address of an S3-compatible server, such as `https://s3.example.com:9000`. `auto` is Amazon S3.",
		func(c *Config) any { return &c.Remote.Endpoint }},
	{"remote.region", "auto", textOrAuto("name", textProblem),
		"Region of the bucket, such as `eu-west-1`. `auto` asks the server. With Amazon S3, it tries AWS_REGION first.",
		func(c *Config) any { return &c.Remote.Region }},
	{"remote.ca", "auto", fileDomain,
		"PEM file with the certificate authorities to trust for remote.endpoint. `auto` uses those of the system.",
		func(c *Config) any { return &c.Remote.CA }},
	{"remote.credentials", RemoteCredentialsEnv, Domain{Kind: KindText, Noun: "path, env or iam", Check: pathProblem},
		"Source of the S3 credentials. A path names a file in the format of `~/.aws/credentials`, which is read again every minute. `env` reads AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. `iam` uses the role of the pod, container or EC2 instance.",
		func(c *Config) any { return &c.Remote.Credentials }},
	{"remote.memory", "auto", orAuto(sizeRange(RemoteMemoryPerShardMin, TiB)),
		"Memory for tiered topics. It is part of memory.limit, and the broker never uses more than 3/16 of that limit for it. Half is for uploads, and half caches records that were read from the bucket. None is used until a topic is tiered. `auto` is 1/16 of memory.limit, and at least 48MiB for each shard.",
		func(c *Config) any { return &c.Remote.Memory }},
	{"remote.log.manager.copy.max.bytes.per.second", "unlimited", remoteRateDomain,
		"Most bytes that this node uploads per second.",
		func(c *Config) any { return &c.Remote.CopyRate }},
	{"remote.log.manager.fetch.max.bytes.per.second", "unlimited", remoteRateDomain,
		"Most bytes that this node downloads per second.",
		func(c *Config) any { return &c.Remote.FetchRate }},
	{"remote.verify-interval", "90d", orUnlimited(durationRange(7*Day, tenYears)),
		"How often each object in the bucket is downloaded to check its contents. Leaders check a share of their objects every week. With `unlimited`, only `pulsectl remote verify` does so.",
		func(c *Config) any { return &c.Remote.VerifyInterval }},
	{"remote.sweep-interval", "1h", durationRange(time.Second, time.Hour),
		"How often each partition deletes its expired objects from the bucket. Lower it to test retention. A deleted topic's objects are always kept for an hour.",
		func(c *Config) any { return &c.Remote.SweepInterval }},
	{"remote.storage.enable", "false", Domain{Kind: KindBool},
		"Upload topics to remote.url. Default for the topic setting remote.storage.enable.",
		func(c *Config) any { return &c.Remote.Topics.Enabled }},
	{"remote.restore.point.ms", "5m", restorePointDomain,
		"How often each partition of a tiered topic uploads a restore point. Default for the topic setting remote.restore.point.ms.",
		func(c *Config) any { return &c.Remote.Topics.RestorePointTime }},
	{"local.retention.ms", "6h", localRetentionTimeDomain,
		"How long a tiered topic keeps messages on the local disk. Default for the topic setting local.retention.ms.",
		func(c *Config) any { return &c.Remote.Topics.LocalRetentionTime }},
	{"local.retention.bytes", "unlimited", localRetentionBytesDomain,
		"How many bytes each partition of a tiered topic keeps on the local disk. Default for the topic setting local.retention.bytes.",
		func(c *Config) any { return &c.Remote.Topics.LocalRetentionBytes }},
}

var remoteRelations = []Relation{
	{"remote.memory", []string{"broker.shards"},
		fmt.Sprintf("must be at least %v for each shard.", RemoteMemoryPerShardMin),
		func(c *Config) string {
			least := RemoteMemoryPerShardMin * Size(c.Broker.Shards)
			return require(c.Remote.Memory >= least,
				"%d shards need at least %v: raise it, or lower broker.shards",
				c.Broker.Shards, least)
		}},
	{"remote.endpoint", []string{"remote.url"},
		"can be set only if remote.url begins with `s3://`.",
		func(c *Config) string {
			_, _, s3 := c.Remote.S3()
			return require(s3 || c.Remote.Endpoint == "",
				"applies only to S3: set remote.url to s3://BUCKET/PREFIX, or remove this setting")
		}},
	{"remote.storage.enable", []string{"remote.url", "cluster.listen", "cluster.seeds"},
		"needs remote.url on a cluster node.",
		func(c *Config) string {
			return require(!c.Remote.Topics.Enabled || c.Remote.URL != "" || !c.Cluster.Enabled(),
				"a cluster has no default bucket: set remote.url on every node")
		}},
}

// S3 returns the bucket's name and the prefix of its keys. It returns false if URL is a directory.
func (c *RemoteConfig) S3() (bucket, prefix string, ok bool) {
	rest, ok := strings.CutPrefix(c.URL, "s3://")
	if !ok {
		return "", "", false
	}
	bucket, prefix, _ = strings.Cut(rest, "/")
	return bucket, strings.TrimSuffix(prefix, "/"), true
}

func remoteURLProblem(text string) string {
	const allowed = "must be s3://BUCKET/PREFIX or the path of a directory"
	bucket, prefix, s3 := (&RemoteConfig{URL: text}).S3()
	switch {
	case strings.HasPrefix(text, "http://"), strings.HasPrefix(text, "https://"):
		return allowed + "; put the server's address in remote.endpoint"
	case !s3 && (strings.Contains(text, "://") || strings.HasPrefix(strings.ToLower(text), "s3:")):
		return allowed
	case !s3:
		return pathProblem(text)
	case strings.ContainsAny(text, "@?#"):
		return allowed + ", without credentials or parameters"
	case len(bucket) < 3 || len(bucket) > 63 ||
		strings.Trim(strings.ToLower(bucket), "abcdefghijklmnopqrstuvwxyz0123456789.-_") != "":
		return "a bucket's name has 3 to 63 letters, digits, dots, hyphens and underscores"
	}
	for part := range strings.SplitSeq(prefix, "/") {
		if prefix != "" && (part == "" || part == "." || part == "..") {
			return `the prefix must not contain "//", "." or ".." as a part of its path`
		}
	}
	return textProblem(text)
}

func remoteEndpointProblem(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil ||
		u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.Fragment != "" {
		return "must be https://HOST[:PORT] or http://HOST[:PORT], without credentials or a path"
	}
	return ""
}
