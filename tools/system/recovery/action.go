package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// An action is a kind of step. Its function reports whether it had anything to act on.
type action struct {
	name    string
	percent int // how many histories use it
	weight  int // how often they do
	run     func(*application, *rand.Rand) bool
}

var actions = []action{
	{"send", 100, 4, (*application).send},
	{"work", 100, 5, (*application).work},
	{"age", 90, 5, (*application).age},
	{"finish", 60, 1, (*application).finish},
	{"burst", 40, 2, (*application).burst},
	{"transaction", 60, 2, (*application).transact},
	{"tombstone", 60, 2, (*application).sendTombstone},
	{"ttl", 60, 1, (*application).sendExpiring},
	{"delay", 60, 2, (*application).delay},
	{"cron", 60, 1, (*application).toggleSchedule},
	{"retry", 60, 1, (*application).retry},
	{"requeue", 60, 2, (*application).requeue},
	{"discard", 60, 2, (*application).discard},
	{"refilter", 60, 2, (*application).changeFilter},
	{"pause", 60, 1, (*application).pause},
	{"commit", 60, 1, (*application).commit},
	{"grow", 40, 1, (*application).grow},
	{"temporary-topic", 60, 2, (*application).toggleTopic},
	{"temporary-group", 60, 1, (*application).toggleGroup},
	{"kafka-commit", 60, 2, (*application).kafkaCommit},
	{"reassign", 50, 1, (*application).reassign},
	{"reset", 50, 2, (*application).reset},
	{"resume", 40, 1, (*application).resume},
	{"stay", 40, 1, (*application).stay},
	{"expire", 40, 1, (*application).expireReplay},
}

func actionNamed(name string) *action {
	if i := slices.IndexFunc(actions, func(a action) bool { return a.name == name }); i >= 0 {
		return &actions[i]
	}
	return nil
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (a *application) changeFilter(r *rand.Rand) bool {
	g, filter, drop := a.groups[0], "header.type="+pick(r, "a", "b", "c"), r.IntN(3) == 0
	if g.filter.is(filter) {
		return false
	}
	// A group's first filter may apply to its whole backlog.
	first := g.filter.is(absent)
	g.refilter(filter, drop || first)
	change, backlog := map[string]string{"filter": filter}, absent
	if drop {
		change["filter.backlog"], backlog = "drop", "drop"
	}
	a.setting(g.name, "filter.backlog").set(backlog)
	check(a.admin.AlterQueue(a.ctx, g.name, pulsemq.QueueChange{Set: change, AllowDataLoss: true}))
	if first && a.broker.before07() {
		// Up to 0.6, a batch that directly follows the first filter can join the unfiltered backlog. A request
		// to the group's partitions makes them apply the filter.
		a.describeQueue(g)
	}
	return true
}

// pause pauses a group until its next worker starts.
func (a *application) pause(r *rand.Rand) bool {
	g := pick(r, a.groups...)
	a.setting(g.name, "paused").set("true")
	check(a.admin.PauseQueue(a.ctx, g.name))
	return true
}

func (a *application) consumerGroup() string { return a.name + ".readers" }

// commit moves the consumer group to the end of the topic, with a seek or a Kafka commit.
func (a *application) commit(r *rand.Rand) bool {
	ends := offsets{}
	for _, p := range a.describe().Partitions {
		ends[p.Number] = p.HighWatermark
	}
	for _, m := range a.messages {
		m.replace(unread, consumed)
	}
	if r.IntN(2) == 0 {
		a.commitOffsets(a.consumerGroup(), a.name, ends)
	} else {
		check(a.admin.SeekGroup(a.ctx, a.consumerGroup(), a.name, ends, false))
	}
	return true
}

// grow adds a partition.
func (a *application) grow(*rand.Rand) bool {
	if a.partitions == shards {
		return false
	}
	change := pulsemq.TopicChange{Partitions: a.partitions + 1, AllowDataLoss: true}
	if a.has("ids") { // release 0.9 and earlier need this confirmation
		change.Set = map[string]string{"dedup.window.ms": "1h"}
	}
	a.partitions = must(a.admin.AlterTopic(a.ctx, a.name, change))
	return true
}

// toggleSchedule sets or deletes a cron schedule that is months away.
func (a *application) toggleSchedule(*rand.Rand) bool {
	f := a.facts.get("schedule yearly")
	if !f.is(absent) {
		f.set(absent)
		return must(a.admin.DeleteSchedule(a.ctx, a.name, "yearly"))
	}
	cron := fmt.Sprintf("0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month())
	f.set(cron)
	must(a.admin.SetSchedule(a.ctx, pulsemq.Schedule{Name: "yearly", Cron: cron,
		Message: pulsemq.Message{Topic: a.name, Key: []byte("yearly"), Value: []byte("run")}}))
	return true
}

// toggleTopic deletes the temporary topic, or creates a new one.
func (a *application) toggleTopic(*rand.Rand) bool {
	for _, name := range a.temporaryTopics {
		if f := a.facts.get("topic " + name); f.is(present) {
			f.set(absent)
			must(a.admin.DeleteTopic(a.ctx, name))
			return true
		}
	}
	name := fmt.Sprint(a.name, ".t", len(a.temporaryTopics))
	a.temporaryTopics = append(a.temporaryTopics, name)
	a.createTopic(name, 1, nil)
	must(a.producer.Send(a.ctx, &pulsemq.Message{Topic: name, Value: []byte("temporary")}))
	return true
}

// toggleGroup deletes the second queue group, or creates a new one.
func (a *application) toggleGroup(*rand.Rand) bool {
	switch {
	case len(a.groups) > 1:
		name := a.groups[1].name
		a.groups = a.groups[:1]
		a.facts.get("group " + name).set(absent)
		check(a.admin.DeleteGroup(a.ctx, name))
	case len(a.groupNames) == 4: // as many as queue.groups lists
		return false
	default:
		if a.addGroup(); a.nearLimit() { // the backlog may fill the queue
			a.runJobs(a.groups[1], always(ack))
		}
	}
	return true
}
