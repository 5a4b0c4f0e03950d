package object

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// Name identifies an object or a page within a partition's data directory.
type Name struct {
	Next  core.Offset // the offset after its last record
	Epoch core.Term   // of the leader that uploaded it
	Nonce uint64
}

// PointName identifies a restore point within a partition's point directory.
type PointName struct {
	Epoch core.Term // of the leader that uploaded it
	Index core.Index
	Nonce uint64
}

// MetadataName identifies a snapshot within a cluster's metadata directory.
type MetadataName struct {
	Epoch uint64 // the metadata epoch
	Token uint64
}

// ClusterPrefix returns the prefix of all of a cluster's keys.
func ClusterPrefix(cluster string) string { return cluster + "/" }

// MetadataPrefix returns the prefix of a cluster's metadata snapshots.
func MetadataPrefix(cluster string) string { return cluster + "/metadata/" }

// PartitionsPrefix returns the prefix of the keys of all of a cluster's partitions.
func PartitionsPrefix(cluster string) string { return cluster + "/partitions/" }

// PartitionPrefix returns the prefix of all of a partition's keys.
func PartitionPrefix(cluster string, id core.PartitionID) string {
	return fmt.Sprintf("%s%020d/", PartitionsPrefix(cluster), id)
}

// DataPrefix returns the prefix of a partition's objects and pages.
func DataPrefix(cluster string, id core.PartitionID) string {
	return PartitionPrefix(cluster, id) + "data/"
}

// PointPrefix returns the prefix of a partition's restore points.
func PointPrefix(cluster string, id core.PartitionID) string {
	return PartitionPrefix(cluster, id) + "point/"
}

func (n Name) String() string { return fmt.Sprintf("%020d-%020d-%016x", n.Next, n.Epoch, n.Nonce) }

func (n PointName) String() string {
	return fmt.Sprintf("%020d-%020d-%016x", n.Epoch, n.Index, n.Nonce)
}

func (n MetadataName) String() string { return fmt.Sprintf("%020d-%016x", n.Epoch, n.Token) }

// DataKey returns the key of an object or a page.
func DataKey(cluster string, id core.PartitionID, n Name) string {
	return DataPrefix(cluster, id) + n.String()
}

// PointKey returns the key of a restore point.
func PointKey(cluster string, id core.PartitionID, n PointName) string {
	return PointPrefix(cluster, id) + n.String()
}

// MetadataKey returns the key of a metadata snapshot.
func MetadataKey(cluster string, n MetadataName) string { return MetadataPrefix(cluster) + n.String() }

// RestoredKey returns the key of the marker that fences a cluster because it has been restored elsewhere.
func RestoredKey(cluster string, nonce uint64) string {
	return fmt.Sprintf("%srestored-%016x", MetadataPrefix(cluster), nonce)
}

// IsRestoredKey reports whether RestoredKey could have built a key for this cluster.
func IsRestoredKey(cluster, key string) bool { return key == RestoredKey(cluster, keyFields(key)[1]) }

// ParseDataKey returns the name in a key. It returns false unless DataKey could have built the key
// for this cluster and partition.
func ParseDataKey(cluster string, id core.PartitionID, key string) (Name, bool) {
	f := keyFields(key)
	n := Name{Next: core.Offset(f[0] & math.MaxInt64), Epoch: core.Term(f[1]), Nonce: f[2]}
	return n, DataKey(cluster, id, n) == key
}

// ParsePointKey is like ParseDataKey, for PointKey.
func ParsePointKey(cluster string, id core.PartitionID, key string) (PointName, bool) {
	f := keyFields(key)
	n := PointName{Epoch: core.Term(f[0]), Index: core.Index(f[1]), Nonce: f[2]}
	return n, PointKey(cluster, id, n) == key
}

// ParseMetadataKey is like ParseDataKey, for MetadataKey.
func ParseMetadataKey(cluster, key string) (MetadataName, bool) {
	f := keyFields(key)
	n := MetadataName{Epoch: f[0], Token: f[1]}
	return n, MetadataKey(cluster, n) == key
}

// ParsePartitionKey returns the partition whose prefix a key begins with.
func ParsePartitionKey(cluster, key string) (core.PartitionID, bool) {
	digits, _, _ := strings.Cut(strings.TrimPrefix(key, PartitionsPrefix(cluster)), "/")
	n, _ := strconv.ParseUint(digits, 10, 64)
	id := core.PartitionID(n)
	return id, strings.HasPrefix(key, PartitionPrefix(cluster, id))
}

// keyFields parses the numbers after a key's last slash. It ignores errors, because its callers
// build the key again and compare.
func keyFields(key string) (fields [3]uint64) {
	parts := strings.SplitN(key[strings.LastIndexByte(key, '/')+1:], "-", len(fields))
	for i, part := range parts {
		base := 10
		if i == len(parts)-1 {
			base = 16
		}
		fields[i], _ = strconv.ParseUint(part, base, 64)
	}
	return fields
}

// clusterBytesMax is the length of the longest cluster ID.
const clusterBytesMax = 64

// ValidCluster reports whether a cluster ID is safe to use as the first part of a key.
func ValidCluster(id string) bool {
	return id != "" && len(id) <= clusterBytesMax && !strings.ContainsFunc(id, func(c rune) bool {
		return (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' && c != '_'
	})
}
