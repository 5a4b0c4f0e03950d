package operate

import (
	"context"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// InputError is an error caused by invalid input.
type InputError struct{ error }

func (e InputError) Unwrap() error { return e.error }

// Inputf returns a formatted InputError.
func Inputf(format string, args ...any) error { return InputError{fmt.Errorf(format, args...)} }

// AllPartitions selects every partition wherever a single partition can be specified.
const AllPartitions = -1

// partitionsOf returns the selected partitions of a topic. It fails if any stays unavailable.
func partitionsOf(ctx context.Context, a *pulsemq.Admin, topic string,
	partition int64) ([]pulsemq.PartitionDescription, error) {
	var selected []uint32
	if partition >= 0 {
		selected = []uint32{uint32(partition)}
	}
	d, err := a.AwaitLeaders(ctx, topic, selected...)
	switch {
	case err != nil:
		return nil, err
	case partition >= int64(len(d.Partitions)):
		return nil, Inputf("partition %d does not exist: topic %s has partitions 0 to %d", partition, topic,
			len(d.Partitions)-1)
	case partition >= 0:
		d.Partitions = d.Partitions[partition : partition+1]
	}
	return d.Partitions, nil
}
