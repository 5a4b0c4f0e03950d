package mirror

import (
	"maps"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

func TestCheckComparesAStandbyWithItsSource(t *testing.T) {
	source, destination := startSecured(t, "consumer.max-fetch-wait=1m", "durability.mode=batch"), startSecured(t)
	check := func(user string, want ...string) {
		t.Helper()
		found, err := usersMirror(source, destination, user, Options{}).Check(source.ctx)
		must(t, err)
		wantDifferences(t, found, want...)
	}
	schedule := func(topic, name, cron string) {
		_, err := source.admin.SetSchedule(source.ctx, pulsemq.Schedule{Name: name, Cron: cron, Message: pulsemq.Message{Topic: topic}})
		must(t, err)
	}
	source.create("jobs", 1)
	source.create("gone", 1)
	source.produce("jobs", 0, "a", "b")
	source.work(1, byName)
	source.commit("readers", "jobs", 1)
	schedule("jobs", "same", "0 9 29 2 *")
	schedule("jobs", "changed", "0 9 29 2 *")
	for _, name := range []string{"shop", "leaver", "intern"} {
		source.addUser(name, "role:viewer")
	}
	m := usersMirror(source, destination, "ops", Options{}).run(source.ctx)
	awaitUsers(source, destination)
	m.awaitCheckpoint()
	m.stop()
	const wait, mode = "max-fetch-wait=1m: The destination has 30s", "durability.mode=batch"
	check("ops", wait, mode, "[gone jobs] durability=batch: The destination has sync", "[user:ops] The principal is the destination's own")

	must(t, source.admin.RotateSecret(source.ctx, "shop", password("second"), 0))
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpDisable, Principal: "user:leaver"},
		pulsemq.AccessChange{Op: proto.AccessOpUnassign, Principal: "user:leaver", Role: "role:viewer"},
		pulsemq.AccessChange{Op: proto.AccessOpDelete, Principal: "user:intern"},
		pulsemq.AccessChange{Op: proto.AccessOpSetQuota, Principal: "user:shop", Quota: &pulsemq.Quota{Connections: 5}})
	source.addUser("viewer", "role:viewer")
	must(t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"paused": "true", "filter": "key=a"}, AllowDataLoss: true}))
	source.commit("newcomers", "jobs", 1)
	schedule("jobs", "changed", "0 10 29 2 *")
	source.send(delayed("later", time.Hour))
	_, err := source.admin.AlterTopic(source.ctx, "jobs", pulsemq.TopicChange{Partitions: 2, Set: map[string]string{"queue.max.deliveries": "9"}, AllowDataLoss: true})
	must(t, err)
	_, err = source.admin.DeleteTopic(source.ctx, "gone")
	must(t, err)
	source.create("new", 1)
	schedule("new", "other", "0 9 29 2 *")
	check("ops", "critical group [newcomers]", "[workers] filter=", "critical quota [user:shop]",
		"[jobs: changed]", "[jobs] The destination lacks the topic's delayed", "[new] The destination lacks the topic.", "count is 2 at the source and 1 here",
		"[user:intern] Only", "[user:viewer] The destination lacks", "[user:shop] The password differs", "[user:leaver: role:viewer]", "[user:leaver] The principal is disabled",
		wait, mode, "warning group [workers] paused=true", "[gone] Only the destination", "[jobs] durability", "[jobs] queue.max.deliveries=9", "[user:ops]")

	c := newCheck(usersMirror(source, destination, "viewer", Options{}).Mirror)
	c.checkStandbyUsers(source.ctx)
	wantDifferences(t, c.differences(), "unchecked user [] This user may not read the source's users")

	c = newCheck(usersMirror(source, destination, "viewer", Options{}).Mirror)
	c.options.Users = false
	source.alter(pulsemq.AccessChange{Op: proto.AccessOpUnassign, Principal: "user:viewer", Role: "role:viewer"})
	c.readDestination(source.ctx)
	c.checkStandbySettings(source.ctx)
	c.checkStandbyUsers(source.ctx)
	wantDifferences(t, c.differences(), "warning cluster [] This user may not read the source's limits",
		"warning user [] This user may not read the source's users")
}

func TestCheckComparesListenersAndIdentityProviders(t *testing.T) {
	c := offlineCheck()
	c.here.settings = map[string]string{"oidc.issuer": "https://b", "oidc.keys-url": "auto", "tls.cert-file": "b.pem", "tls.client-ca-file": "auto",
		"listeners.in.login": "none", "listeners.in.port": "2", "kafka.port": "off", "producer.max-batch-bytes": "1MiB", "memory.limit": "1GiB"}
	c.compareStandbySettings(maps.Clone(c.here.settings))
	wantDifferences(t, c.differences())
	c.compareStandbySettings(map[string]string{"oidc.issuer": "https://a", "oidc.keys-url": "https://a/keys", "tls.cert-file": "a.pem",
		"tls.client-ca-file": "ca.pem", "listeners.in.login": "required", "listeners.in.port": "1", "listeners.out.port": "3",
		"listeners.out.login": "auto", "kafka.port": "9092", "producer.max-batch-bytes": "2MiB", "memory.limit": "8GiB"})
	wantDifferences(t, c.differences(), "[out] The destination has no listener", "no port for Kafka", "critical cluster [] listeners.in.login=required",
		"critical cluster [] oidc.issuer=https://a", "tls.client-ca-file is set only at the source", "warning cluster [] producer.max-batch-bytes=2MiB")
}
