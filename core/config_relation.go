package core

import (
	"fmt"
	"slices"
)

// Relation declares a constraint between keys of a resolved configuration.
type Relation struct {
	Key  string   // the key that a violation is reported for
	With []string // the other keys involved
	Doc  string
	// problem describes the violation and how to fix it, or returns "".
	problem func(*Config) string
}

var relations = append([]Relation{
	{"memory.limit", []string{"broker.shards", "broker.reactors"},
		fmt.Sprintf("must be at least %v for one shard and one reactor, plus %v for each additional shard or reactor.",
			memoryLimitMin, memoryPerThreadMin),
		func(c *Config) string {
			least := minMemory(c.Broker.Shards + c.Broker.Reactors)
			return require(c.Memory.Limit >= least,
				"%s and %s need at least %v: raise it, or lower broker.shards or broker.reactors",
				plural(c.Broker.Shards, "shard"), plural(c.Broker.Reactors, "reactor"), least)
		}},
	{"storage.tail-cache", []string{"memory.limit"},
		"must be at most 1/3 of memory.limit.",
		func(c *Config) string {
			return require(c.Storage.TailCache <= c.Memory.Limit/tailCacheShareMax,
				"must be at most 1/3 of memory.limit (%v): lower it, or raise memory.limit",
				c.Memory.Limit)
		}},
	{"producer.max-batch-bytes", []string{"memory.limit", "broker.shards", "broker.reactors"},
		"must be small enough that one batch for each shard-reactor pair (shards x reactors) fits in memory.limit.",
		func(c *Config) string {
			slab := Size(SlabClassBytes(BatchRoomBytes + int(c.Producer.MaxBatchBytes)))
			least := slab * Size(c.Broker.Shards*c.Broker.Reactors)
			return require(slab <= SlabClassBytesMax || c.Memory.Limit >= least,
				"with %s and %s, batches of this size need a memory.limit of at least %v, but it is %v: lower the batch size or the number of threads, or raise memory.limit",
				plural(c.Broker.Shards, "shard"), plural(c.Broker.Reactors, "reactor"), least, c.Memory.Limit)
		}},
	{"admin.port", []string{"admin.host", "network.port", "network.host"},
		"must differ from network.port if both listen on the same address.",
		func(c *Config) string {
			return require(c.Admin.Port == 0 || c.Admin.Port != c.Network.Port ||
				!hostsOverlap(c.Network.Host, c.Admin.Host),
				"network.port already uses this port on the same address: choose another port")
		}},
	{"kafka.port", []string{"kafka.host", "network.port", "network.host", "admin.port",
		"admin.host"},
		"must differ from network.port and admin.port if they listen on the same address.",
		func(c *Config) string {
			switch {
			case c.Kafka.Port == 0 || c.Kafka.Port == KafkaOff:
			case c.Kafka.Port == c.Network.Port && hostsOverlap(c.Network.Host, c.Kafka.Host):
				return "network.port already uses this port on the same address: choose another port"
			case c.Kafka.Port == c.Admin.Port && hostsOverlap(c.Admin.Host, c.Kafka.Host):
				return "admin.port already uses this port on the same address: choose another port"
			}
			return ""
		}},
	{"network.port", []string{"network.advertised-port", "cluster.listen", "cluster.seeds"},
		"must not be 0 on a cluster node, unless network.advertised-port is set.",
		func(c *Config) string {
			return require(!c.Cluster.Enabled() || c.Network.Port != 0 || c.Network.AdvertisedPort != 0,
				"must not be 0 on a cluster node, which announces its port before it starts listening: choose a port")
		}},
	{"network.max-connections-per-ip", []string{"network.max-connections"},
		"must be at most network.max-connections, or unlimited.",
		func(c *Config) string {
			return require(c.Network.MaxConnectionsPerIP <= c.Network.MaxConnections ||
				c.Network.MaxConnectionsPerIP == CountUnlimited,
				"must be at most network.max-connections (%d), or unlimited",
				c.Network.MaxConnections)
		}},
	{"network.idle-timeout", []string{"network.keepalive"},
		"must be at least twice network.keepalive, or healthy clients would be disconnected.",
		func(c *Config) string {
			return require(c.Network.IdleTimeout >= 2*c.Network.Keepalive,
				"must be at least twice network.keepalive (%s), or healthy clients would be disconnected",
				FormatDuration(c.Network.Keepalive))
		}},
	{"storage.segment-size", []string{"producer.max-batch-bytes"},
		fmt.Sprintf("must be at least producer.max-batch-bytes plus %v for headers.",
			segmentRoomBytes),
		func(c *Config) string {
			least := c.Producer.MaxBatchBytes + segmentRoomBytes
			return require(c.Storage.SegmentSize >= least,
				"a segment must fit the largest batch plus %v of headers: raise it to at least %v, or lower producer.max-batch-bytes",
				segmentRoomBytes, least)
		}},
	{"storage.journal-file-size", nil,
		fmt.Sprintf("must be a multiple of %v.", Size(JournalGroupBytesMax)),
		func(c *Config) string {
			return require(c.Storage.JournalFileSize%JournalGroupBytesMax == 0,
				"must be a multiple of %v", Size(JournalGroupBytesMax))
		}},
	{"storage.journal-size", []string{"storage.journal-file-size"},
		fmt.Sprintf("must be at least %d times storage.journal-file-size.", journalFilesMin),
		func(c *Config) string {
			least := journalFilesMin * c.Storage.JournalFileSize
			return require(c.Storage.JournalSize >= least,
				"must hold at least %d files of storage.journal-file-size (%v each): raise it to %v, or lower the file size",
				journalFilesMin, c.Storage.JournalFileSize, least)
		}},
}, slices.Concat(remoteRelations, securityRelations)...)

// Relations returns the declarations in the order in which they are listed.
func Relations() []Relation { return slices.Clone(relations) }

// relationErrors checks every relation that involves none of the invalid keys.
func (c *Config) relationErrors(invalid map[string]bool) ConfigErrors {
	var errs ConfigErrors
	for _, r := range relations {
		if invalid[r.Key] || slices.ContainsFunc(r.With, func(name string) bool { return invalid[name] }) {
			continue
		}
		if problem := r.problem(c); problem != "" {
			key := keys[keyIndex(r.Key)]
			errs = append(errs, ConfigError{Key: r.Key, Value: key.format(load(key.field(c))),
				Problem: problem})
		}
	}
	return errs
}
