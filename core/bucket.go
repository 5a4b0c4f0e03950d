package core

import (
	"errors"
	"time"
)

const (
	// BucketDeadline is how long a request to the bucket may go without progress.
	BucketDeadline = 30 * time.Second

	// BucketTransferDeadline ends a request that keeps making progress, but too slowly.
	BucketTransferDeadline = 10 * time.Minute

	// BucketListMax is the most keys that one list request returns.
	BucketListMax = 1000
)

// BucketOpKind is one of the four requests that a bucket serves.
type BucketOpKind uint8

const (
	// BucketPut stores Data under Key. Readers see either the whole object or none of it.
	BucketPut BucketOpKind = iota + 1
	// BucketGet reads from Position into Data, until Data is full or the object ends.
	BucketGet
	// BucketList lists the keys that begin with Key and sort after After, in ascending order.
	BucketList
	// BucketDelete deletes Key. It succeeds if there is no such key.
	BucketDelete
)

var bucketOpNames = [...]string{BucketPut: "put", BucketGet: "get", BucketList: "list",
	BucketDelete: "delete"}

func (k BucketOpKind) String() string { return bucketOpNames[k] }

// A failed request has one of these errors in its chain if trying again will not help. Any other
// error, such as a timeout, is temporary.
var (
	// ErrObjectMissing means that the bucket has no object with the key.
	ErrObjectMissing = errors.New("no such object")
	// ErrBucketDenied means that the credentials, the permissions or the bucket's name are wrong.
	ErrBucketDenied = errors.New("the bucket rejected the request")
)

// BucketOp is one request to the bucket. Nothing but the driver may touch it or its Data from Submit
// until Handler is called. It can then be submitted again.
//
// A put or delete that fails may still take effect, even much later. A put then stores the bytes
// that Data had when it was submitted.
type BucketOp struct {
	Kind BucketOpKind
	// Key is relative to remote.url, with "/" between its parts. For a list it is a prefix that is
	// empty or ends in "/".
	Key string
	// Data is the body of a put or the destination of a get, in consecutive parts.
	Data [][]byte
	// Position is the first byte that a get reads.
	Position int64
	// After is the key at which a list continues, or "".
	After string
	// Limit is the most keys that a list returns. 0 means BucketListMax.
	Limit int
	// Shallow makes a list return one key, ending in "/", in place of all the keys in a directory.
	Shallow bool
	// Handler is called on the submitting shard when the request has finished.
	Handler func(*BucketOp)

	BucketResult
}

// BucketResult is the outcome of a request.
type BucketResult struct {
	Err error
	// Bytes is how much a get has read.
	Bytes int
	// Size is the size of the whole object that a get has read from.
	Size int64
	// Keys is the result of a list. If More is set, the list continues after the last of them.
	Keys []BucketKey
	More bool
}

// BucketKey is an entry of a list.
type BucketKey struct {
	Key  string
	Size int64
	// Modified is in milliseconds since the Unix epoch, by the bucket's clock. Brokers only display it.
	Modified int64
}

// DataBytes returns the total size of Data.
func (op *BucketOp) DataBytes() (n int) {
	for _, part := range op.Data {
		n += len(part)
	}
	return n
}

// Bucket is a shard's interface to object storage. It never blocks and never calls back from Submit.
type Bucket interface {
	// Submit starts the request, or returns false if the shard has too many in flight. The caller
	// then keeps the request and tries again later.
	Submit(*BucketOp) bool
}

// BucketDriver runs the requests of all of a node's shards.
type BucketDriver interface {
	// Start begins a request without blocking. When the driver has set the result and no longer uses
	// Data, it calls finished once, from any goroutine.
	Start(op *BucketOp, finished func(*BucketOp))
}
