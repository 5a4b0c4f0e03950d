package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// patience limits each wait for something that is promised. It only turns a hang into a failure.
var patience = 2 * time.Minute

// lingerRoundsMax limits a wait for background work that no verdict depends on.
const lingerRoundsMax = 12

// An application runs one history against a broker, and keeps the model up to date. Its topics and groups
// start with its name, so many applications can share a broker.
type application struct {
	history
	model
	name string // also the name of its main topic

	ctx      context.Context
	broker   *broker
	client   *pulsemq.Client
	admin    *pulsemq.Admin
	producer *pulsemq.Producer
	kafka    *kgo.Client

	partitions       uint32
	deadLetterTopics []string
	temporaryTopics  []string
	groupNames       []string // including those of deleted groups

	doing     string   // the current step, for a failure's text
	played    []string // the actions that have started
	effective []string // those that had something to act on
	failure   *failure
	verified  bool

	// These count the moves of the main topic's partitions between shards.
	moves, movesInTransaction int
}

func newApplication(h history, number int) *application {
	return &application{history: h, name: fmt.Sprintf("app%03d", number), partitions: 1,
		model: model{facts: facts{}, compacts: h.has("compact") || h.has("compact-delete"), deletes: !h.has("compact"),
			deletesUnfinished: h.has("delete-unfinished")}}
}

// use connects to a broker for the duration of run. It does nothing after a failure.
func (a *application) use(b *broker, run func(*application)) {
	if a.failure != nil {
		return
	}
	a.ctx, a.broker = b.ctx, b
	f := try(func() {
		a.client = b.connect()
		defer a.client.Close()
		a.admin, a.producer = a.client.Admin(), must(a.client.NewProducer(pulsemq.ProducerDeliveryTimeout(patience)))
		defer a.producer.Close(a.ctx)
		a.kafka = b.connectKafka()
		defer a.kafka.Close()
		run(a)
	})
	if f != nil && (f.kind != requestFailed || a.ctx.Err() == nil) {
		a.failure = &failure{f.kind, fmt.Sprintf("%s (%s)", f.text, a.doing)}
	}
}

func (a *application) setUp() {
	a.doing = "setup"
	topic, group := settingsOf(a.history, a.name)
	var chain map[string]string
	for _, name := range []string{topic["dead.letter.topic"], group["dead.letter.topic"]} {
		if name == "" {
			continue
		}
		if a.has("dead-letter-chain") && chain == nil {
			a.createTopic(a.name+".parked", 1, nil)
			chain = map[string]string{"dead.letter.topic": a.name + ".parked"}
		}
		a.createTopic(name, 1, chain)
		a.deadLetterTopics = append(a.deadLetterTopics, name)
	}
	if a.has("partitions") {
		a.partitions = 2
	}
	if a.broker.before07() {
		delete(topic, "retention.strict") // it is newer than those releases
	}
	if a.broker.canPreferRacks() {
		a.leaderRacks().set(cmp.Or(topic["leader.racks"], defaultRacks))
	} else {
		delete(topic, "leader.racks")
	}
	a.createTopic(a.name, a.partitions, topic)
	for _, c := range a.describe().Config {
		if c.Source == pulsemq.ConfigSourceTopic {
			a.setting(a.name, c.Key).set(c.Value)
		}
	}
	if a.addGroup(); a.has("two-groups") {
		a.addGroup()
	}
	if a.hasEvents() {
		a.setUpEvents()
	}
	if a.hasReplay() {
		a.setUpReplay()
	}
	if a.has("topic-ttl") {
		a.setUpTrim()
	}
	if a.has("filter") {
		a.setUpUnfiltered()
	}
}

func settingName(owner, key string) string { return "setting " + key + " of " + owner }

func (a *application) setting(owner, key string) *fact { return a.facts.get(settingName(owner, key)) }

func (a *application) createTopic(name string, partitions uint32, settings map[string]string) {
	a.facts.get("topic " + name).set(present)
	must(a.admin.CreateTopic(a.ctx, pulsemq.TopicSpec{Name: name, Partitions: partitions, Config: settings}))
}

// addGroup creates a queue group. Every other group has the history's group settings.
func (a *application) addGroup() {
	topic, own := settingsOf(a.history, a.name)
	if len(a.groupNames)%2 == 1 {
		clear(own)
	}
	maps.Copy(topic, own)
	name := fmt.Sprint(a.name, ".g", len(a.groupNames))
	g := &group{name: name, filter: a.setting(name, "filter"), ordered: own["order"] == "key", failed: dead,
		attemptsMax: must(strconv.Atoi(topic["queue.max.deliveries"]))}
	if topic["dead.letter.topic"] != "" {
		g.failed = deadLettered
	}
	for key, value := range own {
		a.setting(name, key).set(value)
	}
	a.groups, a.groupNames = append(a.groups, g), append(a.groupNames, name)
	a.facts.get("group " + name).set(present)
	for _, m := range a.messages {
		if m.stored() {
			a.offer(g, m)
		}
	}
	if a.broker.before07() { // up to 0.6, a group can get OVERLOADED while the broker's first one is being created
		a.broker.creatingGroup.Lock()
		defer a.broker.creatingGroup.Unlock()
	}
	must(a.admin.CreateQueue(a.ctx, pulsemq.QueueSpec{Name: a.name, Group: name, GroupConfig: own, KeepTopic: true}))
}

// play runs the steps of a phase, and calls done after each.
func (a *application) play(phase int, done func()) {
	for _, s := range a.phases[phase] {
		a.doing = fmt.Sprintf("step %s:%d", s.action, s.seed)
		a.played = append(a.played, s.action)
		if actionNamed(s.action).run(a, random(s.seed)) {
			a.effective = append(a.effective, s.action)
		}
		done()
	}
	a.doing = fmt.Sprint("after phase ", phase+1)
}

func (a *application) describe() pulsemq.TopicDescription {
	return must(a.admin.DescribeTopic(a.ctx, a.name))
}

// await polls until a promised state is reached. read returns the result of process.Want.
func (a *application) await(kind string, read func() error) { await(a.ctx, kind, read) }

func await(ctx context.Context, kind string, read func() error) {
	if err := process.Poll(ctx, patience, read); err != nil {
		check(ctx.Err())
		fail(kind, "%v", err)
	}
}

// linger gives background work time to happen, and reports whether it has. The model allows both outcomes.
func (a *application) linger(happened func() bool) bool {
	for range lingerRoundsMax {
		if happened() {
			return true
		}
		time.Sleep(backgroundInterval)
	}
	return false
}

// awaitVisible waits until no transaction hides any of the topic's messages.
func (a *application) awaitVisible() {
	a.await("stuck transaction", func() error {
		return process.Want(!slices.ContainsFunc(a.describe().Partitions, func(p pulsemq.PartitionDescription) bool {
			return p.Err != nil || p.HighWatermark < p.ActualHighWatermark
		}), "a partition is unavailable or has an open transaction")
	})
}
