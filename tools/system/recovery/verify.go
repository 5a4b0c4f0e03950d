package main

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// verify drains the recovered broker and compares it with the model. It then checks that the queue still works.
func (a *application) verify() {
	a.doing = "draining the recovered broker"
	found := observed{}
	a.observeTopics(found)
	a.awaitListedGroups()
	a.observeGroups(found)
	a.observeMessages(found)
	if a.hasEvents() {
		a.observeOffsets(found)
		a.observePins(found)
	}
	if a.hasReplay() {
		a.observeReplay(found)
	}
	if a.has("topic-ttl") {
		a.checkTrim()
	}
	if a.has("filter") {
		a.checkFirstFilter()
	}
	for _, g := range a.groups {
		a.drainWaiting(found, g)
	}
	for _, g := range a.groups {
		for _, letter := range a.deadLetters(g) {
			found.add(g.jobName(letter.job.message), deadLettered)
		}
	}
	var diskUse *failure
	if a.deletes && slices.Contains(a.effective, "burst") {
		// The disk is measured while only the oldest dead jobs are left, because they can hold back newer data.
		a.drainDead(found, !a.deletesUnfinished)
		diskUse = try(a.checkDiskUse)
	}
	a.drainDead(found, false)
	if f := cmp.Or(a.facts.compare(found), diskUse); f != nil {
		panic(f)
	}

	a.doing = "using the recovered broker"
	for _, j := range a.jobs() {
		j.set(absent)
	}
	r := random(0)
	a.endDelays(1, false)
	a.send(r)
	a.replay(a.groups[0], r)
	a.finishAll(ack)
	if a.route == "bucket" {
		a.deleteConsumerGroups()
	}
}

func (a *application) lookUp(topic string) (_ pulsemq.TopicDescription, exists bool) {
	d, err := a.admin.DescribeTopic(a.ctx, topic)
	if errors.Is(err, pulsemq.ErrUnknownTopic) || errors.Is(err, pulsemq.ErrInvalidName) { // the latter for an internal topic
		return d, false
	}
	return must(d, err), true
}

func (a *application) observeTopics(found observed) {
	for name := range a.facts {
		if topic, is := strings.CutPrefix(name, "topic "); is {
			if _, exists := a.lookUp(topic); exists {
				found.add(name, present)
			}
		}
	}
	d := a.describe()
	a.partitions = uint32(len(d.Partitions))
	for _, c := range d.Config {
		if name := settingName(a.name, c.Key); a.facts[name] != nil && (c.Key != "retention.ms" || c.Value != "7d") {
			found.add(name, c.Value)
		}
	}
	if found[settingName(a.name, "retention.ms")] != nil { // it was recovered in the middle of aging
		a.expire()
		a.resetRetention(a.name)
	}
}

// observeGroups reads the groups' settings. It deletes the groups that came or went during the recovery,
// because nothing is promised about their jobs.
func (a *application) observeGroups(found observed) {
	for _, name := range a.groupNames {
		_, err := a.admin.DescribeGroup(a.ctx, name)
		if !errors.Is(err, pulsemq.ErrUnknownGroup) {
			check(err)
			found.add("group "+name, present)
		}
		if f := a.facts.get("group " + name); f.allows(absent) {
			a.groups = slices.DeleteFunc(a.groups, func(g *group) bool { return g.name == name })
			maps.DeleteFunc(a.facts, func(fact string, _ *fact) bool { return strings.HasSuffix(fact, " of "+name) })
			if err == nil {
				a.await("stuck group", func() error { // a worker's session survives a crash of the broker
					return process.Want(len(must(a.admin.DescribeGroup(a.ctx, name)).Members) == 0, "%s still has workers", name)
				})
				check(a.admin.DeleteGroup(a.ctx, name))
			}
			continue
		}
		for _, c := range must(a.admin.QueueConfig(a.ctx, name)) {
			if !c.Changed {
				c.Value = absent
			}
			found.add(settingName(name, c.Key), c.Value)
			a.setting(name, c.Key).now = []string{c.Value}
		}
	}
}

// read returns all messages of a topic.
func (a *application) read(topic string) (all []pulsemq.Record) {
	consumer := must(a.client.NewConsumer(pulsemq.ConsumerStopAtEnd(), pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest)))
	defer consumer.Close()
	check(consumer.AssignTopic(a.ctx, topic, pulsemq.StartEarliest()))
	for {
		records, err := consumer.Poll(a.ctx)
		if all = append(all, records...); errors.Is(err, pulsemq.ErrEndOfLog) {
			return all
		}
		if !errors.Is(err, pulsemq.ErrOffsetOutOfRange) { // retention has overtaken the consumer
			check(err)
		}
	}
}

func (a *application) observeMessages(found observed) {
	waiting := a.listScheduled()
	for _, m := range waiting.Messages {
		found.add(a.identify(m.Key, m.Value, m.Headers).name(), scheduled)
	}
	for _, s := range waiting.Schedules {
		found.add("schedule "+s.Name, s.Cron)
	}
	committed, seen := a.agreedOffsets(a.consumerGroup(), a.name), map[*message]int{}
	a.awaitVisible()
	for _, r := range a.read(a.name) {
		if a.replacesExpired(&r) {
			delete(found, "key "+string(r.Key))
			continue
		}
		m := a.identify(r.Key, r.Value, r.Headers)
		if a.compacts {
			found["key "+m.key] = []string{m.tableValue()}
		}
		if seen[m]++; seen[m] > 1 && seen[m] <= 1+m.copies {
			continue
		}
		if r.Offset < committed[r.Partition] {
			found.add(m.name(), consumed)
		} else {
			found.add(m.name(), unread)
		}
		if a.checkAttributes(m, &r); m.copies == 0 && m.offset >= 0 && r.Offset != m.offset {
			fail("moved message", "%s has moved from offset %d to %d", m.name(), m.offset, r.Offset)
		}
	}
	for _, messages := range a.transactions {
		if slices.ContainsFunc(messages, func(m *message) bool { return seen[m] > 0 }) &&
			slices.ContainsFunc(messages, func(m *message) bool { return seen[m] == 0 && !m.fragile }) {
			fail("partial transaction", "only a part of the transaction of %s was recovered", messages[0].name())
		}
	}
}

// replacesExpired reports whether a record is the tombstone that a compacted topic returns for an expired message.
// A backup or a mirror stores that tombstone.
func (a *application) replacesExpired(r *pulsemq.Record) bool {
	return a.compacts && r.Value == nil && len(r.Headers) == 0 && slices.ContainsFunc(a.messages, func(m *message) bool {
		return m.key == string(r.Key) && m.expires != 0 && m.expires < time.Now().UnixMilli()
	})
}

// topicTTL is the TTL of the feature topic-ttl.
const topicTTL = 48 * time.Hour

// checkAttributes compares everything that identify doesn't. A copy has no TTL, and may have a new timestamp.
func (a *application) checkAttributes(m *message, r *pulsemq.Record) {
	expires, timestamp := max(0, r.ExpiresAt().UnixMilli()), r.Timestamp.UnixMilli()
	// A restore gives each message the time at which the topic's TTL ends.
	if left := time.Until(r.ExpiresAt()); a.has("topic-ttl") && strings.HasSuffix(a.route, "backup") && m.expires == 0 &&
		left > topicTTL-time.Hour && left <= topicTTL {
		expires = 0
	}
	if r.Partition != m.partition || r.ID() != m.id || r.Priority() != m.priority ||
		m.copies == 0 && (expires != m.expires || m.timestamp != 0 && timestamp != m.timestamp) {
		fail("changed message", "got partition %d, ID %q, priority %d, expiration %d and timestamp %d, want %+v",
			r.Partition, r.ID(), r.Priority(), expires, timestamp, *m)
	}
}

// drain acks a group's ready jobs, and records the state that each of them had.
func (a *application) drain(found observed, g *group, expectsMore func() bool, state func(*pulsemq.QueueMessage, *job) string) {
	a.serve(g, expectsMore, func(delivery *pulsemq.QueueMessage, j *job) {
		found.add(g.jobName(j.message), state(delivery, j))
		if err := delivery.Ack().Wait(a.ctx); a.failedOver(err) {
			j.allow(ready, absent) // it may be found twice
		} else if !j.allows(absent) || !errors.Is(err, pulsemq.ErrLeaseLost) {
			check(err)
		}
	})
}

func (a *application) drainWaiting(found observed, g *group) {
	retries := map[[2]int64]pulsemq.RetryingJob{}
	for r, err := range a.admin.RetryingJobs(a.ctx, g.name) {
		check(err)
		retries[[2]int64{int64(r.Partition), r.Offset}] = r
	}
	for _, r := range retries {
		must(a.admin.RetryNow(a.ctx, g.name, a.name, r.Partition, r.Offset, r.Offset+1))
	}
	a.drain(found, g, func() bool {
		return slices.ContainsFunc(g.jobs, func(j *job) bool {
			return found[g.jobName(j.message)] == nil && !j.allows(absent) && !j.allows(dead) && !j.allows(deadLettered)
		})
	}, func(delivery *pulsemq.QueueMessage, j *job) string {
		r, listed := retries[[2]int64{int64(delivery.Partition), delivery.Offset}]
		if !listed {
			return ready
		}
		if j.leased && r.Reason == lostLeaseReason {
			a.checkLostLease(g, j, delivery.Attempt)
			return ready
		}
		if want := errorText(j.message, j.attempt); j.certain() && (delivery.Attempt != j.attempt+1 || r.Reason != want) {
			fail("wrong retry", "%s runs attempt %d after the error %q, want the one after %q", g.jobName(j.message), delivery.Attempt, r.Reason, want)
		}
		return retrying
	})
}

// leaderEpochs returns a number that rises whenever one of the topic's partitions gets a new leader.
func (a *application) leaderEpochs() (sum int64) {
	for _, p := range a.describe().Partitions {
		sum += int64(p.LeaderEpoch)
	}
	return sum
}

// drainDead requeues and acks the dead jobs, except those that a compacted topic refuses. A requeue stops when
// the topic is full, and continues once all groups have caught up.
func (a *application) drainDead(found observed, keepOldest bool) {
	epochs := a.leaderEpochs()
	for last, more := time.Now(), true; more; {
		more = false
		for _, g := range a.groups {
			requeued, blocked := 0, false
			for _, p := range a.describeQueue(g) {
				if p.Dead == 0 {
					continue
				}
				base := int64(0)
				if keepOldest {
					base = p.LowOffset + 1
				}
				n, full := a.requeueRange(g, p.Partition, base, math.MaxInt64)
				requeued, more = requeued+n, more || full || n > 0
				blocked = blocked || full
			}
			if requeued == 0 {
				if !blocked || epochs == a.leaderEpochs() {
					continue
				}
				// After a failover, the SDK repeats the request, and the new leader counts only its own jobs.
				epochs = a.leaderEpochs()
			}
			for _, other := range a.groups {
				// On a compacted topic, one requeued job can replace another.
				expectsMore := func() bool { return other == g && requeued > 0 && !a.compacts }
				a.drain(found, other, expectsMore, func(*pulsemq.QueueMessage, *job) string {
					if other != g {
						return ready
					}
					requeued--
					return dead
				})
			}
			last = time.Now()
		}
		if time.Since(last) > patience {
			queues := map[string][]pulsemq.QueuePartition{}
			for _, g := range a.groups {
				queues[g.name] = a.describeQueue(g)
			}
			fail("stuck requeue", "the topic has no room for dead jobs, although all requeued jobs have run: %+v", queues)
		}
	}
}
