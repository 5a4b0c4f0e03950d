package operate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Losses is the pending work that deleting or trimming a topic would destroy.
type Losses struct {
	Scheduled  int64       `json:"scheduled,omitempty" doc:"The number of scheduled messages that would be deleted."`
	Schedules  int         `json:"schedules,omitempty" doc:"The number of cron schedules that would be deleted."`
	Unfinished []GroupJobs `json:"unfinished,omitempty" doc:"The unfinished jobs that each queue group would lose. For a trim, each count is an upper bound."`
	Incomplete string      `json:"incomplete,omitempty" doc:"Why some messages or groups could not be counted."`
	Dead       int64       `json:"dead,omitempty" doc:"The number of dead jobs that would be deleted with the topic, including archived ones."`
}

// GroupJobs is a number of jobs of one queue group.
type GroupJobs struct {
	Group string `json:"group"`
	Jobs  int64  `json:"jobs"`
}

// DeleteLosses counts what would be lost with a topic. A topic must stay deletable while parts of
// it are unavailable, so errors are reported in the result.
func DeleteLosses(ctx context.Context, a *pulsemq.Admin, d *pulsemq.TopicDescription) (l Losses) {
	short, cancel := context.WithTimeout(ctx, readersTime)
	defer cancel()
	scheduled, err := a.DescribeScheduled(short, d.Name, 1, nil)
	l.Scheduled, l.Schedules = scheduled.Waiting, len(scheduled.Schedules)
	readers, readersErr := listReaders(ctx, a)
	for _, r := range readers {
		if r.topic == d.Name {
			l.addUnfinished(r, math.MaxInt64)
			if r.queue != nil {
				l.Dead += int64(r.queue.Dead)
			}
		}
	}
	if i := slices.IndexFunc(d.Partitions, unavailable); i >= 0 {
		err = errors.Join(fmt.Errorf("partition %d: %w", i, d.Partitions[i].Err), err)
	}
	l.Incomplete = errorText(errors.Join(err, readersErr))
	return l
}

// TrimLosses counts the unfinished jobs that would be lost if a topic's partitions started at the
// moves' offsets.
func TrimLosses(ctx context.Context, a *pulsemq.Admin, topic string, moves []Move) (l Losses) {
	readers, err := listReaders(ctx, a)
	for _, r := range readers {
		i := slices.IndexFunc(moves, func(m Move) bool { return m.Partition == r.partition })
		if r.topic == topic && i >= 0 {
			l.addUnfinished(r, moves[i].To)
		}
	}
	l.Incomplete = errorText(err)
	return l
}

// addUnfinished counts a reader's unfinished jobs before an offset. Readers come ordered by group.
func (l *Losses) addUnfinished(r reader, before int64) {
	if r.queue == nil {
		return
	}
	var depth Depth
	depth.Add(r.queue)
	jobs := min(depth.Unfinished(), before-r.queue.LowOffset)
	switch last := len(l.Unfinished) - 1; {
	case jobs <= 0:
	case last >= 0 && l.Unfinished[last].Group == r.group:
		l.Unfinished[last].Jobs += jobs
	default:
		l.Unfinished = append(l.Unfinished, GroupJobs{r.group, jobs})
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Sentence turns the broker's description of a loss into a sentence.
func Sentence(loss string) string {
	if loss == "" {
		return ""
	}
	return strings.ToUpper(loss[:1]) + loss[1:] + "."
}
