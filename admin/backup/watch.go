package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// watchAttempts limits how often the end offsets are read because a coordinator has lost a watch.
const watchAttempts = 5

type partitionName struct {
	topic  string
	number uint32
}

// laterOffsets has the cut.laterFrom of partitions.
type laterOffsets map[partitionName]map[core.ProducerID]int64

// describeWatched reads the end offsets while the coordinators watch the epochs that are still in use.
// A transaction that was decided before its watch began is entirely below those offsets.
func (j *Job) describeWatched(ctx context.Context, floors []pulsemq.TopicDescription, included epochs) (
	[]pulsemq.TopicDescription, laterOffsets, error) {
	for range watchAttempts {
		token := rand.Int64()
		started, _, err := j.watch(ctx, included, proto.ProducerWatch{Token: token})
		if err != nil {
			return nil, nil, err
		}
		ends, err := j.describeDecided(ctx, floors)
		if err != nil {
			return nil, nil, err
		}
		finished, later, err := j.watch(ctx, started, proto.ProducerWatch{Token: token, Finish: true})
		if err != nil || len(finished) == len(started) {
			return ends, later, err
		}
	}
	return nil, nil, errors.New("the transaction coordinators kept moving, or have too many active producers; try again later")
}

// watch starts or ends a watch of each epoch, and returns the epochs whose coordinators have it.
func (j *Job) watch(ctx context.Context, wanted epochs, w proto.ProducerWatch) (epochs, laterOffsets, error) {
	watched, later := epochs{}, laterOffsets{}
	for producer, epoch := range wanted {
		w.ProducerID, w.ProducerEpoch = int64(producer), epoch
		step, cancel := context.WithTimeout(ctx, j.Timeout)
		partitions, found, err := j.Client.Admin().WatchProducer(step, uint32(producer.Coordinator()), w)
		cancel()
		if err != nil {
			return nil, nil, fmt.Errorf("transaction coordinator %d: %w", producer.Coordinator(), err)
		}
		if found {
			watched[producer] = epoch
		}
		for _, p := range partitions {
			name := partitionName{p.Topic, p.Partition}
			if later[name] == nil {
				later[name] = map[core.ProducerID]int64{}
			}
			later[name][producer] = p.FirstOffset
		}
	}
	return watched, later, nil
}
