package proto

import "strings"

// TransactionsTopic is the internal topic whose partition leaders coordinate transactions.
const TransactionsTopic = "__pulsemq.transactions"

// sdkIDPrefix starts the transactional IDs that the broker makes for SDKs.
const sdkIDPrefix = "~"

// SDKTransactionalID returns the transactional ID for the name that a principal has sent in
// INIT_TRANSACTION. The name must not contain a slash.
func SDKTransactionalID(principal, name string) string {
	return sdkIDPrefix + principal + "/" + name
}

// IsSDKTransactionalID reports whether an ID is reserved for SDKs.
func IsSDKTransactionalID(id string) bool { return strings.HasPrefix(id, sdkIDPrefix) }

// TransactionCoordinator returns the partition of TransactionsTopic that coordinates a transactional
// ID. For an SDK's ID only the name counts, so an SDK need not know its principal.
func TransactionCoordinator(id string, partitions uint32) uint32 {
	if IsSDKTransactionalID(id) {
		id = id[strings.LastIndexByte(id, '/')+1:]
	}
	return PartitionForKey([]byte(id), partitions)
}
