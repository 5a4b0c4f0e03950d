package port

import "github.com/pulsemq/pulsemq/core"

// deletesMax limits the deletes that one caller has in flight.
const deletesMax = 8

// DeleteKeys deletes keys from the bucket, a few at a time, and then calls done. The function send
// sends a request, and calls next once it has succeeded.
func DeleteKeys(send func(op *core.BucketOp, next func()), keys []string, done func()) {
	left := len(keys)
	if left == 0 {
		done()
		return
	}
	var sendNext func()
	sendNext = func() {
		op := &core.BucketOp{Kind: core.BucketDelete, Key: keys[0]}
		keys = keys[1:]
		send(op, func() {
			if left--; left == 0 {
				done()
			} else if len(keys) > 0 {
				sendNext()
			}
		})
	}
	for range min(left, deletesMax) {
		sendNext()
	}
}
