package controller

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// A message that starts with reportUsage holds one cluster.ShardUsage. A shard sends it to every node.
// The first four kinds have two numbers each, in Partition and Index.
const (
	reportUsage    ReportKind = 10 + iota // the halves of the directory ID
	reportDisk                            // size, free
	reportMemory                          // size, free
	reportReserves                        // DiskReserve, Evictable
	// reportReplica has the bytes in Index, the memory in Epoch, the write rate in Node and the read
	// rate in Term.
	reportReplica
)

// AppendUsage appends a shard's usage to an empty message.
func AppendUsage(b []byte, s *cluster.ShardUsage) []byte {
	b = slices.Grow(b, (4+len(s.Replicas))*reportBytes)
	pair := func(kind ReportKind, first, second int64) {
		b = Report{Kind: kind, Partition: core.PartitionID(first), Index: core.Index(second)}.Append(b)
	}
	pair(reportUsage, int64(binary.BigEndian.Uint64(s.DirectoryID[:])), int64(binary.BigEndian.Uint64(s.DirectoryID[8:])))
	pair(reportDisk, s.Disk.Size, s.Disk.Free)
	pair(reportMemory, s.Memory.Size, s.Memory.Free)
	pair(reportReserves, s.DiskReserve, s.Evictable)
	for _, r := range s.Replicas {
		b = Report{Kind: reportReplica, Partition: r.Partition, Index: core.Index(r.Bytes),
			Epoch: core.LeaderEpoch(r.Memory), Node: core.NodeID(r.WriteRate), Term: core.Term(r.ReadRate)}.Append(b)
	}
	return b
}

// ParseUsage returns the usage in a message, or nil if it is another kind of message or malformed.
func ParseUsage(b []byte) *cluster.ShardUsage {
	if len(b) == 0 || len(b)%reportBytes != 0 || ReportKind(b[0]) != reportUsage {
		return nil
	}
	s := &cluster.ShardUsage{Replicas: make([]cluster.ReplicaUsage, 0, len(b)/reportBytes)}
	for ; len(b) > 0; b = b[reportBytes:] {
		r := parseReport(b)
		switch first, second := int64(r.Partition), int64(r.Index); r.Kind {
		case reportUsage:
			binary.BigEndian.PutUint64(s.DirectoryID[:], uint64(first))
			binary.BigEndian.PutUint64(s.DirectoryID[8:], uint64(second))
		case reportDisk:
			s.Disk = cluster.Space{Size: first, Free: second}
		case reportMemory:
			s.Memory = cluster.Space{Size: first, Free: second}
		case reportReserves:
			s.DiskReserve, s.Evictable = first, second
		case reportReplica:
			s.Replicas = append(s.Replicas, cluster.ReplicaUsage{Partition: r.Partition, Bytes: second,
				Memory: uint32(r.Epoch), WriteRate: uint32(r.Node), ReadRate: uint32(r.Term)})
		}
	}
	return s
}
