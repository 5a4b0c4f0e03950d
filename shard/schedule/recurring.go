package schedule

import (
	"maps"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/cron"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// firedMax bounds the recurring messages in one round of delivery (see the stage type). That also
// bounds the ops in the round's log entry.
const firedMax = 256

// parseJob parses a cron expression on a worker goroutine, since loading its time zone may read a
// file.
type parseJob struct {
	text, zone string
	parse      func(text, zone string) (*cron.Expression, error)
	done       func(*cron.Expression, error)
	expression *cron.Expression
	err        error
}

func (j *parseJob) Run()  { j.expression, j.err = j.parse(j.text, j.zone) }
func (j *parseJob) Done() { j.done(j.expression, j.err) }

// recurring generates the messages of recurring schedules. One log entry both queues a message for
// delivery and advances its schedule, so each occurrence yields one message, even across leader
// changes.
type recurring struct {
	*writer
	// expressions caches the schedules that have been due. An entry is nil while it is being
	// parsed, or if parsing failed.
	expressions map[*state.Recurring]*cron.Expression

	policy   *access.Policy
	creators map[string]creatorAccess // under policy
}

// fire adds a message to the round of delivery for each occurrence that is due.
func (r *recurring) fire(to *stage, now int64) {
	fired := 0
	for _, s := range r.table.Schedules {
		due := s.Message.DueMs
		if due > now {
			continue
		}
		e := r.expression(s)
		if e == nil || fired == firedMax || to.full() {
			continue
		}
		creator := r.accessOf(s)
		if creator == creatorPending {
			continue
		}
		denied := creator == creatorDenied
		if s.CatchUp != proto.CatchUpAll || denied {
			due = e.Latest(due, now)
		}
		for ; due <= now && fired < firedMax && !to.full(); due = e.Next(due) {
			if !denied && (s.CatchUp != proto.CatchUpNone || now-due <= missedAfter.Milliseconds()) {
				to.add(occurrence(&s.RecurringSchedule, due), state.LaneRecurring)
			}
			fired++
		}
		r.change.ops.Recur(&s.RecurringSchedule, due) // committing this triggers the next step
	}
}

// nextAfter returns the first time after the given one at which a schedule is due, or cron.Never.
func (r *recurring) nextAfter(millis int64) int64 {
	next := int64(cron.Never)
	for _, s := range r.table.Schedules {
		if s.Message.DueMs > millis {
			next = min(next, s.Message.DueMs)
		}
	}
	return next
}

func (r *recurring) expression(s *state.Recurring) *cron.Expression {
	if e, known := r.expressions[s]; known {
		return e
	}
	job := &parseJob{text: s.Cron, zone: s.TimeZone, parse: cron.Parse}
	job.done = func(e *cron.Expression, err error) {
		if r.expressions[s] = e; err != nil {
			r.Shard.Ports.Log.Error("a recurring schedule cannot be read on this node",
				"topic", r.Topic.Name, "schedule", s.Name, "error", err)
		}
		r.wake()
	}
	if !r.Shard.Ports.Workers.Submit(job) {
		r.wakeIn(retryWait)
		return nil
	}
	if len(r.expressions) > len(r.table.Schedules) {
		maps.DeleteFunc(r.expressions, func(s *state.Recurring, _ *cron.Expression) bool {
			return r.table.Schedule(s.Name) != s
		})
	}
	r.expressions[s] = nil
	return nil
}

// occurrence returns a schedule's message for one due time.
func occurrence(s *proto.RecurringSchedule, due int64) *content {
	c := &content{proto.Record{Timestamp: due, Value: []byte{}}, int64(s.Message.Partition)}
	if len(s.Message.Key) > 0 {
		c.Key = s.Message.Key
	}
	if len(s.Message.Value) > 0 {
		c.Value = s.Message.Value
	}
	for _, h := range s.Message.Headers {
		c.Headers = append(c.Headers, proto.Header(h))
	}
	c.Headers = append(c.Headers,
		proto.Header{Key: []byte(proto.HeaderSchedule), Value: []byte(s.Name)})
	return c
}
