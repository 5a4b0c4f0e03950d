package backup

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// readJobs adds the states of a queue group's jobs in one partition.
func (j *Job) readJobs(ctx context.Context, g *Group, topic string, number uint32) error {
	s, err := jobstate.Native(j.Client.Admin(), topic, number, j.Timeout).Export(ctx, g.Name)
	if s != nil {
		g.Jobs[number], g.states[number] = s.Encode(), s
	}
	return err
}

// decodeJobs verifies and decodes the states of a topic's jobs.
func (t *Topic) decodeJobs() (err error) {
	for i := range t.Groups {
		g := &t.Groups[i]
		g.states = map[uint32]*jobstate.State{}
		for number, encoded := range g.Jobs {
			if g.states[number], err = jobstate.Decode(encoded); err != nil {
				return fmt.Errorf("group %q in partition %d: %w", g.Name, number, err)
			}
		}
	}
	return nil
}

// priorityCheck finds out whether records' priority headers are in effect. A Kafka producer's are not. If a
// restore activated one, its job would move to a priority level that has already passed it.
type priorityCheck struct {
	read    func(offset int64) ([]byte, error)
	batches []byte // from the last record's batch on
}

// inert reports whether a record has a priority header without effect. Records must be in offset order.
func (c *priorityCheck) inert(r *pulsemq.Record) (_ bool, err error) {
	for reread := false; r.Priority() != 0; {
		if len(c.batches) == 0 {
			if reread { // the record has been deleted
				return false, nil
			}
			if c.batches, err = c.read(r.Offset); len(c.batches) == 0 {
				return false, err
			}
			reread = true
		}
		b, rest, err := proto.NextBatch(c.batches)
		if err != nil || b.NextOffset() > r.Offset {
			return err == nil && !b.HasAttributes(), err
		}
		c.batches = rest
	}
	return false, nil
}
