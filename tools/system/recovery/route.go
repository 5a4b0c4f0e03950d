package main

import (
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A route is a way to recover. Its function plays the histories, tells their models what the route doesn't
// promise, and returns the recovered broker.
type route struct {
	name    string
	recover func(*batch) *broker
}

// routes has all routes. The failback costs two recoveries, so it is not among the pairRoutes.
var routes = append(slices.Clip(pairRoutes), route{failbackRoute, (*batch).failBack})

// pairRoutes are the routes whose fixed histories cover every pair of features.
var pairRoutes = []route{
	{"restart", (*batch).restart},
	{"backup", func(b *batch) *broker { return b.backUp(false) }},
	{"repeated-backup", func(b *batch) *broker { return b.backUp(true) }},
	{"mirror", (*batch).promoteMirror},
	{"bucket", (*batch).restoreBucket},
	{"upgrade", (*batch).upgrade},
	{"upgrade-0.8", func(b *batch) *broker { return b.migrate(release08) }},
	{"upgrade-0.7", func(b *batch) *broker { return b.migrate(release07) }},
	{"upgrade-0.6", func(b *batch) *broker { return b.migrate(release06) }},
	{"upgrade-0.5", func(b *batch) *broker { return b.migrate(release05) }},
}

func routeNamed(name string) *route {
	if i := slices.IndexFunc(routes, func(r route) bool { return r.name == name }); i >= 0 {
		return &routes[i]
	}
	return nil
}

// restart stops the broker cleanly, and later kills it. Only the interrupted steps may be lost. One node of a
// cluster is down before and after each restart, so the others must recover its partitions' offsets alone.
// After a second kill, the nodes start with fewer shards.
func (b *batch) restart() *broker {
	n := b.start(b.newBroker("source"))
	b.play(n, 0)
	b.outage(n, func() { b.restartCleanly(n) })
	b.play(n, 1)
	b.interrupt(n, n.kill)
	b.outage(b.start(n, n.survivors()...), func() {
		n.kill()
		changeShards(n.survivors(), shardsAfterChange)
		b.start(n, n.survivors()...)
	})
	return n
}

// before07 reports whether the broker runs a release before 0.7.
func (n *broker) before07() bool { return n.release == release05 || n.release == release06 }

// startEarlier plays the first phase on an earlier release. The broker's next start uses this build.
func (b *batch) startEarlier(release string) *broker {
	n := b.newBroker("source")
	n.install(b.earlier[release])
	n.release = release
	n.shuffles.Store(false)
	b.play(b.start(n), 0)
	n.install(b.programs)
	n.shuffles.Store(b.shuffle)
	return n
}

// upgrade starts on the previous release, and finalizes the upgrade during the last phase. Nothing may be lost.
func (b *batch) upgrade() *broker {
	n := b.startEarlier(release09)
	b.outage(n, func() { b.restartCleanly(n) })
	n.release = ""
	b.play(n, 1)
	b.interrupt(n, func() { succeed("finalize", b.pulsectl(n.address(), "upgrade finalize --execute")) })
	return n
}

// migrate starts on a release below the floor, and upgrades with a full restart. One node of a cluster misses the
// raise. Nothing may be lost.
func (b *batch) migrate(release string) *broker {
	n := b.startEarlier(release)
	if release == release05 { // it can't commit to offline partitions
		for _, node := range n.Nodes {
			check(node.Terminate())
		}
		b.awaitHealthy(b.start(n))
	} else {
		b.outage(n, func() { b.restartCleanly(n) })
	}
	n.release = ""
	b.play(n, 1, 2)
	return n
}

// backUp restores a backup that ran during the last phase. Each fact may be from any moment of that phase.
func (b *batch) backUp(repeated bool) *broker {
	source := b.newBroker("source")
	g := newGate(source)
	defer g.close()
	source.gate = g
	b.start(source)
	backUp := func() { succeed("backup", b.pulsectl(g.address(), "backup copy")) }
	if repeated {
		b.play(source, 0)
		backUp()
		b.play(source, 1)
		b.forgetDeletions()
	} else {
		b.play(source, 0, 1)
	}
	b.outage(source, func() {})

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
	for _, a := range b.applications {
		a.dropPreferences()
		a.copyReset()
	}

	target := b.start(b.newBroker("target"))
	succeed("dry run", b.pulsectl(target.address(), "restore copy --dry-run"))
	succeed("restore after a passing dry run", b.pulsectl(target.address(), "restore copy"))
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
	b.createLateTopic(client.Admin())
	b.play(source, 0, 1)
	coordinators := b.postponeLatePoints(client.Admin())
	succeed("flush", b.pulsectl(source.address(), "remote flush --wait"))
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
	succeed("flush", b.pulsectl(source.address(), "remote flush empty --wait")) // uploads the metadata
	if b.clustered {                                                            // the deferred commits never reach their partitions at the source
		b.beginOutage(source)
		succeed("flush", b.pulsectl(source.address(), "remote flush __groups --wait"))
	}
	b.uploadLateGroups(client.Admin(), coordinators)
	source.kill()
	for _, a := range b.applications {
		a.dropPreferences()
	}

	target := b.newBroker("target")
	first := target.Nodes[0]
	restore := append([]string{"remote", "restore", client.ClusterID(), "--retention", "1s", "--data-dir", first.Data}, first.Arguments...)
	var report strings.Builder
	dryRun := b.command("pulsemq", restore...)
	dryRun.Stdout = &report
	if succeed("dry run", dryRun); b.clustered && !strings.Contains(report.String(), "prefer-racks "+defaultRacks) {
		fail("silent loss", "the restore doesn't warn that it drops the preferred racks:\n%s", &report)
	}
	succeed("restore after a passing dry run", b.command("pulsemq", append(restore, "--execute")...))
	b.awaitHealthy(b.start(target))
	b.deleteLateGroups(target)
	return target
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
