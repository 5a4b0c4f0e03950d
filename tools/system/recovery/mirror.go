package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// notMirrored matches the settings that the manual doesn't list as copied.
var notMirrored = regexp.MustCompile(`^setting (paused |durability |(flush|segment|remote|local|compression|producer)\.|message\.timestamp\.ahead)`)

// promoteMirror starts a mirror after the first phase, kills and restarts it during the last one, and then cuts
// over. Nothing may be lost.
func (b *batch) promoteMirror() *broker {
	source, standby := b.start(b.newBroker("source")), b.start(b.newBroker("standby"))
	stop := func() {}
	defer func() { stop() }()
	restart := func() {
		stop()
		stop = b.startMirror(source, standby)
	}
	b.play(source, 0)
	restart()
	b.play(source, 1)
	client := source.connect()
	defer client.Close()
	if b.clustered {
		b.eachWithEvents(standby, func(a *application) { a.awaitCopy(client.Admin()) })
		b.outage(source, func() { b.eachWithEvents(standby, (*application).awaitAvailableOffsets) })
	}
	b.interrupt(source, restart)

	b.each(standby, func(a *application) { a.awaitCopy(client.Admin()) })
	if b.clustered {
		b.eachWithEvents(standby, func(a *application) { b.awaitMirrorRecovery(standby, a) })
	}
	b.checkAlerts(standby, true)
	stop()
	b.each(standby, (*application).preparePromotion)
	b.promote(source, standby)
	source.kill()
	return standby
}

func mirrorFlags(source *broker) string {
	return " --from kafka://" + source.Nodes[0].Kafka
}

// startMirror starts pulsectl mirror run, and returns a function that kills it.
func (b *batch) startMirror(source, standby *broker) (stop func()) {
	log := must(os.OpenFile(filepath.Join(b.dir, "mirror.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644))
	defer log.Close()
	mirror := b.pulsectl(standby.address(), "mirror run"+mirrorFlags(source))
	mirror.Stderr = log
	check(mirror.Start())
	return sync.OnceFunc(func() {
		mirror.Process.Kill()
		mirror.Wait()
	})
}

// promote promotes the topics of all histories that have not failed.
func (b *batch) promote(source, standby *broker) {
	promote := fmt.Sprint("mirror promote --quiet-period 1s --wait ", patience, mirrorFlags(source))
	for _, a := range b.applications {
		if a.failure != nil {
			promote += " --exclude-topic " + a.name + "*"
		}
	}
	succeed("dry run", b.pulsectl(standby.address(), promote))
	succeed("promotion after a passing dry run", b.pulsectl(standby.address(), promote+" --execute"))
}

// awaitMirrorRecovery waits until the alert has cleared that a long outage of the source raises for the events topic.
func (b *batch) awaitMirrorRecovery(standby *broker, a *application) {
	a.await("alert MirrorProblem", func() error {
		all := b.findings(standby)
		return process.Want(!slices.ContainsFunc(all, func(f finding) bool {
			return f.Alarm == "MirrorProblem" && f.Subject == a.eventsTopic()
		}), "the alert remains after the outage: %+v", all)
	})
}

// awaitCopy waits until the standby has all topics, and has deleted the messages that the source has. It also
// waits for a compacted topic's messages, so that any divergence is known before the promotion.
func (a *application) awaitCopy(source *pulsemq.Admin) {
	a.doing = "waiting for the mirror"
	for name, f := range a.facts {
		if topic, is := strings.CutPrefix(name, "topic "); is && f.is(present) {
			original := must(source.DescribeTopic(a.ctx, topic))
			a.await("stuck mirror", func() error {
				d, exists := a.lookUp(topic)
				complete := slices.EqualFunc(d.Partitions, original.Partitions, func(p, q pulsemq.PartitionDescription) bool {
					return p.HighWatermark == q.HighWatermark
				})
				for i, p := range d.Partitions {
					if start := original.Partitions[i].LogStartOffset; p.LogStartOffset < start {
						return process.Want(false, "partition %d of topic %s starts at %d, want %d", i, topic, p.LogStartOffset, start)
					}
				}
				return process.Want(exists && (complete || !a.compacts), "topic %s has not been copied", topic)
			})
		}
	}
}

// awaitAvailableOffsets waits until the standby has the commits of an outage, except those for offline partitions.
func (a *application) awaitAvailableOffsets() {
	if !a.has("offline-commits") {
		return
	}
	a.doing = "waiting for the mirror during an outage"
	a.await("stuck mirror", func() error {
		copied := a.storedOffsets(a.kafkaGroup(), a.eventsTopic())
		for p, offset := range a.eventsRead {
			if !a.offline[p] && copied[uint32(p)] != offset {
				return process.Want(false, "the standby has the offsets %v, want %d in partition %d", copied, offset, p)
			}
		}
		return nil
	})
}

// preparePromotion tells the model what a new cluster doesn't get from a mirror.
func (a *application) preparePromotion() {
	a.acceptDifferences()
	a.dropPreferences()
	a.copyReset()
	a.missRewind()
	for name, f := range a.facts {
		if notMirrored.MatchString(name) {
			f.allow(anything)
		}
	}
}

// acceptDifferences does what the manual asks of an operator. It deletes the topics that the source has deleted,
// and accepts the mirror's warning about tombstones.
func (a *application) acceptDifferences() {
	for _, name := range a.temporaryTopics {
		if _, exists := a.lookUp(name); exists && a.facts.get("topic "+name).is(absent) {
			must(a.admin.DeleteTopic(a.ctx, name))
		}
	}
	warned := a.compacts && slices.ContainsFunc(a.describe().Config, func(c pulsemq.ConfigEntry) bool {
		return c.Key == "mirror.divergence" && strings.Contains(c.Value, "tombstones")
	})
	if warned {
		must(a.admin.AlterTopic(a.ctx, a.name, pulsemq.TopicChange{Unset: []string{"mirror.divergence"}}))
	}
	for name, f := range a.facts {
		switch {
		case warned && strings.HasPrefix(name, "key ") && f.may(absent):
			f.allow(anything)
		case strings.HasPrefix(name, "group "): // deletions are not copied
			f.allow(present)
		}
	}
}
