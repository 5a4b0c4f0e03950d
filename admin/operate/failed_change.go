package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/words"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// selectedRangesMax limits the separate offset ranges that one change selects in a partition.
const selectedRangesMax = 100_000

// FailedChange is what a retry or a discard has done, or would do.
type FailedChange struct {
	Group    string        `json:"group"`
	Jobs     int64         `json:"jobs"`
	Executed bool          `json:"executed"`
	Stores   []StoreChange `json:"stores,omitempty" doc:"The jobs by store. Dry runs only."`
	Problem  string        `json:"problem,omitempty" doc:"Why some jobs may be left as they are. The real run changes the others, and then fails. Dry runs only."`
}

// StoreChange is the part of a dry run that affects one store.
type StoreChange struct {
	Store  string `json:"store" enum:"queue,archive,dead_letter_topic"`
	Jobs   int64  `json:"jobs"`
	Effect string `json:"effect" doc:"What happens to a job in this store, in words."`
}

const permanentDiscard = "A discarded job can't be retried later."

var storeEffects = []struct{ store, retry, discard string }{
	{StoreQueue, "Each job keeps its offset, and no other group receives it.", permanentDiscard},
	{StoreArchive, "Each job is appended to its topic, so consumer groups read it again.", permanentDiscard},
	{StoreDeadLetterTopic, "Each job is appended to its topic exactly once, so consumer groups read it again.",
		"A discarded job stays in the dead-letter topic until retention deletes it, so you can still replay it."},
}

// Retry runs the jobs again in their group, with all of their attempts. Unless execute is set, it only counts them.
func (f FailedJobs) Retry(ctx context.Context, execute bool) (FailedChange, error) {
	return (&failedChange{FailedJobs: f, execute: execute}).run(ctx)
}

// Discard drops the jobs. Unless execute is set, it only counts them.
func (f FailedJobs) Discard(ctx context.Context, execute bool) (FailedChange, error) {
	return (&failedChange{FailedJobs: f, execute: execute, discard: true}).run(ctx)
}

// failedChange is a retry or a discard in progress.
type failedChange struct {
	FailedJobs
	execute, discard bool

	selected map[string]int64 // by store
	jobs     int64            // changed, or selected in a dry run
	problem  error            // the first one; it doesn't stop the work on other partitions
	caveat   string           // in a dry run
}

func (c *failedChange) run(ctx context.Context) (FailedChange, error) {
	partitions, topics, err := c.locate(ctx, c.Client.Admin())
	if err != nil {
		return FailedChange{}, err
	}
	c.selected = map[string]int64{}
	// Dead letters come first. Otherwise, a requeued job that fails again would be retried a second time.
	for _, topic := range topics {
		if err := c.changeDeadLetters(ctx, topic); err != nil {
			c.problem = cmp.Or(c.problem, fmt.Errorf("topic %s: %w", topic, err))
		}
	}
	for _, p := range partitions {
		if err := c.changeDead(ctx, &p); err != nil {
			c.problem = cmp.Or(c.problem, fmt.Errorf("topic %s partition %d: %w", p.Topic, p.Partition, err))
		}
	}
	return c.result()
}

func (c *failedChange) result() (FailedChange, error) {
	if c.Job != nil && c.jobs > 0 {
		c.problem = nil // it came from a store that doesn't have the job
	}
	done := FailedChange{Group: c.Group, Jobs: c.jobs, Executed: c.execute}
	switch {
	case c.problem != nil && c.execute:
		return done, fmt.Errorf("%w (changed %s for certain, and possibly more before the error; list the failed jobs to see which are left)", c.problem, words.Counted(int(c.jobs), "job"))
	case c.problem != nil && c.jobs == 0:
		return done, c.problem
	case c.jobs == 0 && (c.Job != nil || c.ID != ""):
		return done, fmt.Errorf("%w: group %q has no such failed job; it may already have been retried or discarded", ErrNoJob, c.Group)
	case c.execute:
		return done, nil
	}
	done.Problem = cmp.Or(errorText(c.problem), c.caveat)
	for _, e := range storeEffects {
		effect := e.retry
		if c.discard {
			effect = e.discard
		}
		if jobs := c.selected[e.store]; jobs > 0 {
			done.Stores = append(done.Stores, StoreChange{e.store, jobs, effect})
		}
	}
	return done, nil
}

func (c *failedChange) changeDeadLetters(ctx context.Context, topic string) error {
	r, err := NewReplay(ctx, c.Client, ReplayOptions{Topic: topic, Filters: c.filters(), Discard: c.discard,
		Execute: c.execute, Timeout: c.Timeout, noWait: true, mustCheckKeys: true})
	if err != nil {
		return err
	}
	done, err := r.Run(ctx)
	c.selected[StoreDeadLetterTopic] += done.Records
	c.jobs += done.Records
	c.caveat = cmp.Or(c.caveat, done.Unchecked)
	if r.blockedBy != nil && (err == nil || errors.Is(err, r.blockedBy)) {
		return Inputf("%s can't be retried: %w", words.Counted(int(done.Blocked), "job"), r.blockedBy)
	}
	return err
}

// changeDead changes the jobs in a partition's queue and archive. The same request serves both.
func (c *failedChange) changeDead(ctx context.Context, p *pulsemq.QueuePartition) error {
	archived := c.selected[StoreArchive]
	ranges, left, err := c.selectDead(ctx, p)
	if !c.execute {
		if c.jobs += left; !c.discard && c.caveat == "" && c.selected[StoreArchive] > archived {
			d, describeErr := c.Client.Admin().DescribeTopic(ctx, p.Topic)
			c.caveat, err = RequeueCaveat(&d), cmp.Or(err, describeErr)
		}
		return err
	}
	end := c.Client.Admin().RequeueDead
	if c.discard {
		end = c.Client.Admin().DiscardDead
	}
	for _, r := range ranges {
		step, cancel := context.WithTimeout(ctx, c.Timeout)
		n, endErr := end(step, c.Group, p.Topic, p.Partition, r.Base, r.Next)
		cancel()
		c.jobs, left, err = c.jobs+int64(n), left-int64(n), cmp.Or(err, endErr)
		if endErr != nil && !errors.Is(endErr, pulsemq.ErrInvalidRequest) { // that error affects only its range
			break
		}
	}
	if err == nil && left > 0 && !c.discard {
		err = Inputf("skipped %s that the broker could not requeue; list the failed jobs to see which remain",
			words.Counted(int(left), "job"))
	}
	return err
}

// selectDead returns the offsets and the number of a partition's selected jobs. With an error, it returns those
// that it has found so far.
func (c *failedChange) selectDead(ctx context.Context, p *pulsemq.QueuePartition) (ranges []window.Range, jobs int64, err error) {
	if p.Err != nil {
		return nil, 0, p.Err
	}
	s := deadScan{groupPartition{c.Client, c.Group, p.Topic, p.Partition}, p, c.Job}
	if c.Job == nil && c.ID == "" && len(c.Filters) == 0 { // no message has to be read
		archived, err := s.countArchived(ctx)
		jobs = max(int64(p.Dead), archived)
		c.selected[StoreArchive] += archived
		c.selected[StoreQueue] += jobs - archived
		return []window.Range{{Base: p.LowOffset, Next: p.HighOffset}}, jobs, err
	}
	filters := c.filters()
	add := func(job *failure, _ scanPosition) bool {
		switch offset, n := job.Provenance.Offset, len(ranges); {
		case !AllHold(filters, &job.DeadLetter):
			return true
		case n > 0 && ranges[n-1].Next == offset:
			ranges[n-1].Next++
		case n < selectedRangesMax:
			ranges = append(ranges, window.Range{Base: offset, Next: offset + 1})
		default:
			err = Inputf("one run can change %d scattered jobs in a partition; repeat it for the others", selectedRangesMax)
			return false
		}
		c.selected[job.store]++
		jobs++
		return true
	}
	scanErr := cmp.Or(s.queue(ctx, scanPosition{}, add), s.archive(ctx, scanPosition{}, add))
	slices.SortFunc(ranges, func(a, b window.Range) int { return cmp.Compare(a.Base, b.Base) }) // oldest first
	return ranges, jobs, cmp.Or(scanErr, err)
}
