package schedule

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

// creatorAccess says whether a creator's schedules may run.
type creatorAccess uint8

const (
	creatorAllowed creatorAccess = iota
	creatorDenied
	creatorPending // the runs wait for a creatorJob
)

// creatorJob checks a creator's permission to produce. It runs on a worker goroutine, because it may wait for an
// index of the ACLs.
type creatorJob struct {
	policy         *access.Policy
	creator, topic string
	done           func(allowed bool)
	allowed        bool
}

func (j *creatorJob) Run() { j.allowed = mayProduce(j.policy, j.creator, j.topic) }

// mayProduce reports whether a creator has the permission to produce. It must not run on a shard.
func mayProduce(policy *access.Policy, creator, topic string) bool {
	return policy.CreatorPermissions(creator).On(proto.ResourceTopic, topic).Has(proto.RightProduce)
}

func (j *creatorJob) Done() { j.done(j.allowed) }

// accessOf checks a schedule's creator, once for each policy. Without Options.StopSchedules, only a deny ACL counts.
func (r *recurring) accessOf(s *state.Recurring) creatorAccess {
	if s.Creator == "" {
		return creatorAllowed
	}
	policy := access.Of(r.Shard.Ports.View())
	if policy != r.policy || len(r.creators) > schedulesMax {
		r.policy, r.creators = policy, make(map[string]creatorAccess)
	}
	if result, known := r.creators[s.Creator]; known {
		return result
	}
	switch topic, _ := proto.ScheduledFor(r.Topic.Name); {
	case policy.HasDenies() && policy.DeniesCreator(s.Creator, topic):
		r.creators[s.Creator] = creatorDenied
		r.Shard.Ports.Log.Warn("skipping the runs of a cron schedule, because an ACL denies its creator writing to the topic",
			"topic", topic, "schedule", s.Name)
	case r.Shard.Options.StopSchedules:
		r.startCreatorJob(s, topic)
		return creatorPending
	default:
		r.creators[s.Creator] = creatorAllowed
	}
	return r.creators[s.Creator]
}

func (r *recurring) startCreatorJob(s *state.Recurring, topic string) {
	results := r.creators // a newer policy gets another map, so it never uses this job's result
	job := &creatorJob{policy: r.policy, creator: s.Creator, topic: topic}
	job.done = func(allowed bool) {
		results[job.creator] = creatorAllowed
		if !allowed {
			results[job.creator] = creatorDenied
			r.Shard.Ports.Log.Warn("skipping the runs of a cron schedule, because its creator may no longer produce to the topic",
				"topic", topic, "schedule", s.Name)
		}
		r.wake()
	}
	if r.Shard.Ports.Workers.Submit(job) {
		results[job.creator] = creatorPending
	} else {
		r.wakeIn(retryWait)
	}
}
