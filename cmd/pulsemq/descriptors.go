package main

import (
	"fmt"
	"log/slog"
	"math"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/admin"
	"github.com/pulsemq/pulsemq/core"
)

// File descriptors are budgeted at startup, like memory. Otherwise a flood of connections could
// leave none for storage and stall every partition.
const (
	// descriptorsOwn is reserved for the process: standard streams, data directory and lock,
	// listeners, pollers, and operatorsLeast admin port connections.
	descriptorsOwn = 32
	operatorsLeast = 8

	// descriptorsOfShard is reserved per shard, in addition to its journal and segments: the ring,
	// the waker, and files that its workers open briefly.
	descriptorsOfShard = 12

	// segmentFilesMin and segmentFilesMax bound the segments that a shard keeps open. The maximum is
	// half of the disk driver's file table, which also needs room for the journal and for files in
	// use. A shard gets more than segmentFilesUsual only from descriptors that
	// network.max-connections does not need.
	segmentFilesMin   = 8
	segmentFilesUsual = 512
	segmentFilesMax   = 8192

	// connectionsLeast is the minimum number of connections that the broker needs to start.
	connectionsLeast = 4
)

// descriptors is the file descriptor budget.
type descriptors struct {
	segmentFiles int // of each shard
	connections  int
	operators    int // admin port connections
}

// shareDescriptors returns the budget for a limit, or an error that names the lowest limit that works.
func shareDescriptors(limit int, c *core.Config) (descriptors, error) {
	d := divideDescriptors(limit, c)
	if d.connections >= connectionsLeast {
		return d, nil
	}
	needed := limit + 1
	for divideDescriptors(needed, c).connections < connectionsLeast {
		needed++
	}
	return d, fmt.Errorf("the limit of file descriptors is %d, but the broker needs at least %d: raise it with ulimit -n or systemd's LimitNOFILE=",
		limit, needed)
}

// divideDescriptors divides the unreserved descriptors: up to a quarter for segments, a sixteenth
// for the admin port, an eighth for connections being rejected, and the remainder for clients.
func divideDescriptors(limit int, c *core.Config) descriptors {
	shards := c.Broker.Shards
	own := descriptorsOwn + shards*(descriptorsOfShard+int(c.Storage.JournalSize/c.Storage.JournalFileSize))
	left := limit - own
	quarter := min(max(left/4/shards, segmentFilesMin), segmentFilesMax)
	d := descriptors{segmentFiles: min(quarter, segmentFilesUsual)}
	left -= shards * d.segmentFiles
	d.operators = min(operatorsLeast+max(left, 0)/16, admin.ConnectionsMax)
	left -= d.operators - operatorsLeast
	d.connections = left - left/8
	spare := max(d.connections-max(c.Network.MaxConnections, connectionsLeast), 0)
	more := min(quarter-d.segmentFiles, spare/shards)
	d.segmentFiles += more
	d.connections -= more * shards
	return d
}

// descriptorLimit returns the open file limit. The Go runtime has already raised the soft limit to
// the hard limit.
func descriptorLimit() (int, error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("cannot read the file descriptor limit: %w", err)
	}
	return int(min(uint64(limit.Cur), math.MaxInt32)), nil
}

// capConnections lowers network.max-connections to fit the budget. A connection over that limit
// gets an error, while a connection that cannot be accepted gets no response.
func (d descriptors) capConnections(c *core.Config, log *slog.Logger) {
	if d.connections >= c.Network.MaxConnections {
		return
	}
	log.Warn("the file descriptor limit is too low for network.max-connections; raise ulimit -n",
		"max_connections", c.Network.MaxConnections, "served", d.connections)
	c.Network.MaxConnections = d.connections
}
