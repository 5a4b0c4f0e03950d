package main

import (
	"fmt"
	"slices"
)

// model is what the manual promises about one history's topic. It uses none of the broker's code.
type model struct {
	facts        facts
	messages     []*message // indexed by number
	groups       []*group   // those that exist
	transactions [][]*message
	eventsRead   [eventPartitions]int64 // the Kafka group's last commits
	offline      [eventPartitions]bool  // during the last outage
	replayLog    replayLog

	compacts, deletes bool // cleanup.policy
	deletesUnfinished bool
}

type message struct {
	*fact
	number    int
	key, kind string // kind is the header that filters select by
	partition uint32
	priority  uint8
	bytes     int // 0 for a tombstone
	id        string
	expires   int64 // in Unix milliseconds, or 0
	timestamp int64 // in Unix milliseconds, or 0 if it is unknown
	offset    int64 // -1 if it is unknown
	delayed   bool
	copies    int // how often a requeue or a replay may have appended it again
}

func (m *message) name() string { return fmt.Sprint("message ", m.number) }

// tableValue returns the value of the message's key, if it is that key's newest message.
func (m *message) tableValue() string {
	if m.bytes == 0 {
		return absent
	}
	return m.name()
}

type group struct {
	name        string
	jobs        []*job
	filter      *fact
	ordered     bool
	attemptsMax int
	failed      string // the state of a job that has failed permanently
}

type job struct {
	*fact
	message *message
	offset  int64 // of its last delivery
	attempt int   // of its last delivery
}

func (j *job) waits() bool { return j.may(ready) || j.may(retrying) }

func (g *group) jobName(m *message) string { return fmt.Sprintf("job %d of %s", m.number, g.name) }

func selects(filter string, m *message) bool {
	return filter == absent || filter == "header.type="+m.kind
}

// job returns a group's state of a message.
func (d *model) job(g *group, m *message) *job {
	if i := slices.IndexFunc(g.jobs, func(j *job) bool { return j.message == m }); i >= 0 {
		return g.jobs[i]
	}
	j := &job{fact: d.facts.get(g.jobName(m)), message: m}
	g.jobs = append(g.jobs, j)
	return j
}

func (d *model) jobs() (all []*job) {
	for _, g := range d.groups {
		all = append(all, g.jobs...)
	}
	return all
}

// store appends a message to the topic.
func (d *model) store(m *message) {
	if d.compacts {
		d.supersede(m.key)
		d.facts.get("key " + m.key).set(m.tableValue())
		m.fragile = m.bytes == 0
	}
	m.set(unread)
	for _, g := range d.groups {
		d.offer(g, m)
	}
}

func (m *message) stored() bool { return m.may(unread) || m.may(consumed) }

// offer makes a stored message a group's job, if its filter selects it.
func (d *model) offer(g *group, m *message) {
	j := d.job(g, m)
	if j.fragile = m.fragile; selects(g.filter.now[0], m) {
		j.set(ready)
		return
	}
	j.set(absent, unscanned)
	if slices.ContainsFunc(g.filter.allowed, func(filter string) bool { return selects(filter, m) }) {
		j.allow(ready)
	}
}

// supersede lets compaction remove a key's stored messages, even if they are unfinished jobs.
func (d *model) supersede(key string) {
	for _, m := range d.messages {
		if m.key == key && m.stored() {
			m.fragile = true
			for _, g := range d.groups {
				d.job(g, m).fragile = true
			}
		}
	}
}

// expire lets retention remove all stored messages. A backup may then have an older value of their keys.
func (d *model) expire() {
	if !d.deletes {
		return
	}
	for _, m := range d.messages {
		if m.allows(unread) || m.allows(consumed) {
			if m.fragile = true; d.compacts {
				d.facts.get("key " + m.key).set(anything)
			}
		}
	}
	if !d.deletesUnfinished {
		return
	}
	for _, g := range d.groups {
		for _, j := range g.jobs {
			g.expire(j)
		}
	}
}

// expire lets retention remove an unfinished job. One that has had an attempt can be dead-lettered instead.
func (g *group) expire(j *job) {
	if j.is(deadLettered) && j.certain() {
		return
	}
	if j.fragile = true; g.failed != deadLettered {
		return
	}
	attempted := j.attempt > 0 || j.leased
	switch {
	case j.may(retrying) || attempted && j.may(ready):
		j.add(deadLettered)
	case j.allows(retrying) || attempted && j.allows(ready):
		j.allow(deadLettered)
	}
}

// copy notes that a failed job may be appended to the topic again.
func (m *message) copy() {
	m.copies++
	m.add(unread)
}

// refilter changes a group's filter.
func (g *group) refilter(filter string, drop bool) {
	g.filter.set(filter)
	for _, j := range g.jobs {
		switch selected := selects(filter, j.message); {
		case selected && j.may(unscanned):
			j.add(ready)
		case selected && j.allows(unscanned):
			j.allow(ready)
		case !selected && drop && j.waits():
			j.add(absent)
		case !selected && (drop || g.filter.allows(absent)) && j.allows(ready): // it may be recovered as the first filter
			j.allow(absent)
		}
	}
}

// due returns a job that the group must still deliver to a worker, or nil.
func (g *group) due() *job {
	for _, j := range g.jobs {
		blocks := func(other *job) bool { return g.ordered && other.may(retrying) && other.message.key == j.message.key }
		if j.is(ready) && !slices.ContainsFunc(g.jobs, blocks) {
			return j
		}
	}
	return nil
}

// fail ends a job permanently. A job that is being dead-lettered may be recovered as a dead job.
func (g *group) fail(j *job) {
	j.set(g.failed)
	j.allow(dead)
}
