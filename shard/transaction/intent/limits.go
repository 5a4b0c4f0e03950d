package intent

import (
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// joinInterval is how often a leader repeats the join of an open intent.
	joinInterval = 10 * time.Second
	// joinBackoff is the delay before a join that got no result is sent again.
	joinBackoff = 100 * time.Millisecond

	// joinsPerRequestMax limits one request to a coordinator. requestsPerCoordinatorMax limits a
	// shard's unanswered requests to it, so that a coordinator that is down cannot use up the shard's
	// RPCs. Further joins are queued, at most one for each open intent.
	joinsPerRequestMax        = 1024
	requestsPerCoordinatorMax = 16

	// waitersMax limits a partition's writes that wait for their commit or their join. Further writes
	// get OVERLOADED.
	waitersMax = 16_384

	// markerRequestsMax limits the coordinators' requests that a partition is working on. It ignores
	// further requests, which are resent.
	markerRequestsMax = 4096

	// intentsPerMarkerMax keeps a marker within one frame. A larger decision takes several markers.
	intentsPerMarkerMax = 4096

	// stateBytesMax is the space for the transaction state in a partition's state file.
	stateBytesMax = 512 << 10
)

// Constraints between limits. Converting a negative constant to uint fails to compile.
const (
	_ = uint(core.GatherFrameBytesMax - 1024 -
		intentsPerMarkerMax*(core.IntentIDBytes+format.AbortedRangeBytes))
	_ = uint(stateBytesMax - 1024 - core.IntentsPerPartitionMax*storedIntentBytes -
		aborted.RangesDefault*format.AbortedRangeBytes)
	_ = uint(core.StateOwnerBytesMax - core.StateFrameBytesMax - core.QueueBytesMax -
		200*core.ProducersPerPartitionMax - stateBytesMax)
)

var (
	errTooManyIntents = overloaded(core.IntentsPerPartitionMax,
		"the partition has reached its limit of %d open transactions, staged offsets and sets of held jobs")
	errTooManyWaiters = overloaded(waitersMax,
		"the partition has reached its limit of %d transactional writes that are waiting for the disk or for their coordinators")

	errInDoubt = &proto.Error{Code: proto.CodeTransactionAborted,
		Text: "the partition lost part of its log during this transaction: abort the transaction and start a new one"}
)

// overloaded returns an OVERLOADED error that states its limit. A batch that fails with such an
// error is never delayed, so it does not hold up the batches of other producers.
func overloaded(limit uint64, text string) *proto.Error {
	err := port.Overloaded(fmt.Sprintf(text, limit))
	err.Limit = limit
	return err
}
