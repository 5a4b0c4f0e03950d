package main

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/process"
)

// A route is a way to recover. Its function plays the histories, tells their models what the route doesn't
// promise, and returns the recovered broker.
type route struct {
	name         string
	keepsOffsets bool
	recover      func(*batch) *broker
}

var routes = []route{
	{"restart", true, (*batch).restart},
	{"backup", false, func(b *batch) *broker { return b.backUp(false) }},
	{"repeated-backup", false, func(b *batch) *broker { return b.backUp(true) }},
	{"mirror", true, (*batch).promoteMirror},
	{"bucket", true, (*batch).restoreBucket},
	{"upgrade", true, (*batch).upgrade},
}

func routeNamed(name string) *route {
	if i := slices.IndexFunc(routes, func(r route) bool { return r.name == name }); i >= 0 {
		return &routes[i]
	}
	return nil
}

// restart stops the broker cleanly, and later kills it. Only the interrupted steps may be lost.
func (b *batch) restart() *broker {
	n := b.start(b.newBroker("source"))
	b.play(n, 0)
	check(n.Terminate())
	b.play(b.start(n), 1)
	b.interrupt(n, n.kill)
	return b.start(n)
}

// upgrade starts on the previous release, and finalizes the upgrade during the last phase. Nothing may be lost.
func (b *batch) upgrade() *broker {
	n := b.newBroker("source")
	n.programs, n.previous = b.previous, true
	b.play(b.start(n), 0)
	check(n.Terminate())
	n.programs = b.programs
	b.play(b.start(n), 1)
	b.interrupt(n, func() { succeed("finalize", b.pulsectl(n.Address, "upgrade finalize --execute")) })
	n.previous = false
	return n
}

// backUp restores a backup that ran during the last phase. Each fact may be from any moment of that phase.
func (b *batch) backUp(repeated bool) *broker {
	g := &gate{Listener: must(net.Listen("tcp", "127.0.0.1:0"))}
	defer g.Close()
	source := b.start(b.newBroker("source", fmt.Sprint("network.advertised-port=", g.Addr().(*net.TCPAddr).Port)))
	source.gate = g
	go g.serve(source.Address)
	backUp := func() { succeed("backup", b.pulsectl(g.Addr().String(), "backup copy")) }
	if repeated {
		b.play(source, 0)
		backUp()
		b.play(source, 1)
		b.forgetDeletions()
	} else {
		b.play(source, 0, 1)
	}

	// The backup doesn't wait for the histories of moment 0, so it meets their leases and open transactions.
	var racing sync.WaitGroup
	defer racing.Wait()
	playAt := func(moment int, playing *sync.WaitGroup) {
		for _, a := range b.applications {
			if a.moment == moment {
				playing.Go(func() { a.use(source, func(a *application) { a.play(2, func() {}) }) })
			}
		}
	}
	g.watch(func(moment int) {
		var playing sync.WaitGroup
		playAt(moment, &playing)
		if playing.Wait(); moment == 1 {
			playAt(0, &racing)
		}
	})
	defer g.watch(nil)
	backUp()
	source.kill()

	target := b.start(b.newBroker("target"))
	succeed("dry run", b.pulsectl(target.Address, "restore copy --dry-run"))
	succeed("restore after a passing dry run", b.pulsectl(target.Address, "restore copy"))
	return target
}

// forgetDeletions lets deleted topics come back.
func (b *batch) forgetDeletions() {
	for _, a := range b.applications {
		for _, name := range a.temporaryTopics {
			a.facts.get("topic " + name).allow(present)
		}
	}
}

// restoreBucket flushes everything before the last phase. It loses the broker once the topics with a short
// remote.restore.point.ms have uploaded that phase too.
func (b *batch) restoreBucket() *broker {
	source := b.start(b.newBroker("source", "remote.storage.enable=true"))
	client := source.connect()
	defer client.Close()
	must(client.Admin().CreateTopic(b.ctx, pulsemq.TopicSpec{Name: "empty"}))
	b.play(source, 0, 1)
	succeed("flush", b.pulsectl(source.Address, "remote flush --wait"))
	b.each(source, func(a *application) {
		a.play(2, func() {})
		a.transactions = nil // partitions come back from different moments
		for _, f := range a.facts {
			if changesTopic(f) {
				f.allow(absent)
			}
		}
		if a.has("tiering") {
			a.awaitRestorePoint()
		}
	})
	succeed("flush", b.pulsectl(source.Address, "remote flush empty --wait")) // uploads the metadata
	source.kill()

	target := b.newBroker("target")
	restore := append([]string{"remote", "restore", client.ClusterID(), "--retention", "1s"}, target.arguments...)
	succeed("dry run", b.command("pulsemq", restore...))
	succeed("restore after a passing dry run", b.command("pulsemq", append(restore, "--execute")...))
	return b.start(target)
}

// changesTopic reports whether a message has recently moved between topics. A restore from the bucket may then
// lose or duplicate it.
func changesTopic(f *fact) bool {
	return !f.certain() && (f.allows(deadLettered) || f.allows(scheduled))
}

// awaitRestorePoint waits until the main topic's restore points are up to date, and protects what they contain.
func (a *application) awaitRestorePoint() {
	partitions := func() []pulsemq.RemotePartition {
		topics := must(a.admin.DescribeRemote(a.ctx, a.name)) // includes its internal topics
		return topics[slices.IndexFunc(topics, func(t pulsemq.RemoteTopic) bool { return t.Name == a.name })].Partitions
	}
	for i, goal := range partitions() {
		a.await("late restore point", func() error {
			p := partitions()[i]
			return process.Want(p.RestorePointIndex >= goal.Index, "the partition's status is %+v", p)
		})
	}
	for _, j := range a.jobs() {
		if !changesTopic(j.fact) && !changesTopic(j.message.fact) {
			j.protect()
		}
	}
	for name, f := range a.facts {
		if strings.HasPrefix(name, "key ") || strings.HasPrefix(name, "message ") && !changesTopic(f) && !f.allows(consumed) {
			f.protect()
		}
	}
}
