package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// emptyReplicaMemory estimates the memory of a replica that has no state.
	emptyReplicaMemory = 4600

	// crowdedDisk is the used fraction above which a disk gets replicas only if there is no better one.
	crowdedDisk = 0.8
)

// urgency is the reason for a new replica. It decides how much space the replica must leave free.
type urgency uint8

const (
	optional  urgency = iota // balancing
	requested                // a new partition, a drain, or an operator's move
	missing                  // the partition has too few replicas
)

// capacity is a node's free space after the planned copies. A replica that leaves the node frees
// nothing until it has been deleted, because moves finish in any order.
type capacity struct {
	shards       []*ShardUsage // nil if the node hasn't reported, and then everything fits
	disk, memory Space
	diskReserve  int64
	reported     load
}

func newCapacity(u Usage, n *Node) capacity {
	if !u.Covers(n) {
		return capacity{}
	}
	first := u[n.ID][0]
	c := capacity{shards: u[n.ID], disk: first.Disk, memory: first.Memory, diskReserve: first.DiskReserve}
	var evictable int64
	for _, s := range c.shards {
		c.disk.Free, c.memory.Free = min(c.disk.Free, s.Disk.Free), min(c.memory.Free, s.Memory.Free)
		c.reported.add(s.total, 1)
		evictable += s.Evictable
	}
	c.memory.Free += evictable
	return c
}

// replica returns what the node has reported about its replica of a partition.
func (c *capacity) replica(id core.PartitionID) ReplicaUsage {
	for i := range c.shards { // starting with its default shard
		list := c.shards[(int(core.ShardOf(id, len(c.shards)))+i)%len(c.shards)].Replicas
		if at, found := slices.BinarySearchFunc(list, id, func(r ReplicaUsage, id core.PartitionID) int {
			return cmp.Compare(r.Partition, id)
		}); found {
			return list[at]
		}
	}
	return ReplicaUsage{Partition: id}
}

// reserve takes the space for the part of a replica that the node didn't have at its last report.
func (c *capacity) reserve(r ReplicaUsage, isNew bool) {
	has := c.replica(r.Partition)
	c.disk.Free -= max(0, r.Bytes-has.Bytes)
	c.memory.Free -= max(0, int64(r.Memory)-int64(has.Memory))
	if isNew {
		c.disk.Free -= c.preallocated(r)
		c.memory.Free -= emptyReplicaMemory
	}
}

// preallocated estimates the space that a new replica's last segment takes beyond its data.
func (c *capacity) preallocated(r ReplicaUsage) int64 {
	if r.Bytes == 0 {
		return 0
	}
	return min(max(r.Bytes, core.SegmentExtentIdleBytes), core.SegmentExtentBytes, max(0, c.disk.Free/16))
}

// room returns the disk space and memory that new replicas may use. A missing replica may overdraw
// the memory, or a node could not be rebuilt while its equally large peers are at their limit.
func (c *capacity) room(why urgency) (disk, memory int64) {
	switch why {
	case optional:
		return c.disk.Free - c.diskReserve, c.memory.Free - c.memory.Size/4
	case requested:
		return c.disk.Free - c.diskReserve, c.memory.Free - c.memory.Size/8
	}
	return c.disk.Free - c.diskReserve*3/4, c.memory.Free + c.memory.Size/8
}

func (c *capacity) fits(r ReplicaUsage, why urgency) bool {
	disk, memory := c.room(why)
	return (c.disk.Size == 0 || r.Bytes+c.preallocated(r) <= disk) &&
		(c.memory.Size == 0 || int64(r.Memory)+emptyReplicaMemory <= memory)
}

// diskUsed returns the used fraction of the disk with some more bytes on it.
func (c *capacity) diskUsed(more int64) float64 {
	return float64(c.disk.Size-c.disk.Free+more) / float64(cmp.Or(c.disk.Size, 1<<62))
}

// shortage explains why a replica doesn't fit.
func (c *capacity) shortage(node core.NodeID, r ReplicaUsage, why urgency) string {
	room, memory := c.room(why)
	resource, needed := "disk space", r.Bytes+c.preallocated(r)
	if c.disk.Size == 0 || needed <= room {
		resource, needed, room = "memory", int64(r.Memory)+emptyReplicaMemory, memory
	}
	if room <= 0 {
		return fmt.Sprintf("node %d has no %s to spare", node, resource)
	}
	return fmt.Sprintf("it needs %.1f MB of %s, and node %d can spare %.1f MB", float64(needed)/1e6, resource,
		node, float64(room)/1e6)
}
