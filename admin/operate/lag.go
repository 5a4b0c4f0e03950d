package operate

import (
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// TotalLag adds up a group's lag. If a partition's lag is unknown, it returns a [pulsemq.ErrPartial] that names the
// first such partition, and the sum of the others.
func TotalLag(offsets []pulsemq.GroupOffset) (total int64, unknown error) {
	for _, o := range offsets {
		if o.Err == nil && o.Lag() >= 0 {
			total += o.Lag()
		} else if unknown == nil {
			unknown = fmt.Errorf("%w: the lag of topic %q partition %d is unknown", pulsemq.ErrPartial, o.Topic, o.Partition)
			if o.Err != nil { // not wrapped, so that callers don't take the result for a failed call
				unknown = fmt.Errorf("%w: %v", unknown, o.Err)
			}
		}
	}
	return total, unknown
}
