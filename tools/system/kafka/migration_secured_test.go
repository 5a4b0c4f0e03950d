package kafka

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// startKafkaWithLogins returns a super user's connection to a Kafka that enforces ACLs, and the flags with which
// a mirror logs in to it as the user "mirror".
func startKafkaWithLogins(t *testing.T) (*broker, []string) {
	installed(t)
	t.Setenv("KAFKA_HEAP", "384M")
	plain, controller, sasl := "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t), "127.0.0.1:"+freePort(t)
	launch(t, "./run-kafka", installed(t), t.TempDir(), "0", "0", "controller.quorum.voters=1@"+controller,
		"listeners=PLAINTEXT://"+plain+",CONTROLLER://"+controller+",SASL_PLAINTEXT://"+sasl,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"offsets.topic.num.partitions=1", "log.cleaner.dedupe.buffer.size=8388608", "log.initial.task.delay.ms=3600000",
		"sasl.enabled.mechanisms=PLAIN",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_mirror="password";`)
	kafka, secret := &broker{kafka: plain}, filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("password"), 0o600))
	for _, address := range []string{plain, sasl} {
		processtest.Eventually(t, func() error {
			c, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			return c.Close()
		}, syscall.ECONNREFUSED)
	}
	return kafka, []string{"--from", "kafka://" + sasl, "--from-sasl", "plain", "--from-user", "mirror", "--from-secret-file", secret}
}

// addSourceACLs creates ACLs of the form "PERMISSION USER OPERATION RESOURCE PATTERN NAME", and waits for them.
func addSourceACLs(t *testing.T, client *kgo.Client, acls ...string) {
	for _, acl := range acls {
		f := strings.Fields(acl)
		c := kmsg.CreateACLsRequestCreation{Principal: "User:" + f[1], Host: "*", ResourceName: f[5]}
		must(t, errors.Join(c.PermissionType.UnmarshalText([]byte(f[0])), c.Operation.UnmarshalText([]byte(f[2])),
			c.ResourceType.UnmarshalText([]byte(f[3])), c.ResourcePatternType.UnmarshalText([]byte(f[4]))))
		created, err := (&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{c}}).RequestWith(within(t), client)
		must(t, err)
		must(t, kerr.ErrorForCode(created.Results[0].ErrorCode))
		processtest.Eventually(t, func() bool {
			listed, err := (&kmsg.DescribeACLsRequest{ResourceType: c.ResourceType, ResourceName: &c.ResourceName, Principal: &c.Principal,
				ResourcePatternType: c.ResourcePatternType, Operation: c.Operation, PermissionType: c.PermissionType}).RequestWith(within(t), client)
			must(t, err)
			return len(listed.Resources) > 0
		})
	}
}

// The mirror's user has only the permissions that the manual lists.
func TestMigrationFromKafkaWithACLs(t *testing.T) {
	kafka, from := startKafkaWithLogins(t)
	admin, destination := newClient(t, kafka), startSecured(t, "storage.retention-interval=100ms")
	mirror := func(command string, arguments ...string) *mirrorCommand {
		return destination.startMirror(slices.Concat([]string{command}, from, arguments)...)
	}
	createKafkaTopic(t, kafka, "shop.orders", 1, "compression.type=zstd")
	createKafkaTopic(t, kafka, "shop.cards", 1, "max.message.bytes=5000000")
	for _, days := range []int{5, 3, 1} {
		must(t, admin.ProduceSync(within(t), &kgo.Record{Topic: "shop.orders", Timestamp: time.Now().AddDate(0, 0, -days)}).FirstErr())
	}
	for _, at := range []time.Time{time.Now().AddDate(0, 0, -5), time.UnixMilli(-1)} { // -1 means no timestamp
		must(t, admin.ProduceSync(within(t), &kgo.Record{Topic: "shop.cards", Timestamp: at}).FirstErr())
	}
	for _, kind := range []string{"user", "client-id"} {
		_, err := (&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: new("app")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 5e6}}}}}).RequestWith(within(t), admin)
		must(t, err)
	}
	consumer := newClient(t, kafka, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("shop.orders"), kgo.DisableAutoCommit())
	must(t, consumer.CommitRecords(within(t), consumer.PollRecords(within(t), 1).Records()...))

	addSourceACLs(t, admin, "allow app write topic prefixed shop.", "deny * write topic literal shop.cards",
		"allow CN=till,O=Shop read group literal billing", "allow mirror read topic literal *")
	mirror("check").expect(3, "may not list the source's ACLs", "may not list the source's quotas", "may not read the sizes",
		"may not read the topic's settings", "may not read the source's broker settings", "may hide matching groups",
		"may not list the source's users")
	addSourceACLs(t, admin, "allow mirror describeconfigs topic literal *")
	mirror("copy-acls", "--execute").expect(1, "needs Describe on its cluster")
	addSourceACLs(t, admin, "allow mirror describe group literal *",
		"allow mirror describeconfigs group literal *", "allow mirror describe cluster literal kafka-cluster",
		"allow mirror describeconfigs cluster literal kafka-cluster")
	mirror("check").expect(0, "compression.type=zstd", "max.message.bytes=5000000", "lacks the ACL", "--produce 5000000",
		"quota: client-id app", "user: CN=till,O=Shop", "0 critical, 0 unchecked")
	startBroker(t).startMirror(slices.Concat([]string{"check", "-o", "json"}, from)...).
		expect(3, `{"severity":"critical","kind":"acl","names":[],"difference":"The source checks permissions`)

	mirror("copy-acls").expect(0, "would copy 9 ACLs")
	mirror("copy-acls", "--execute").expect(0, "copied 9 ACLs")
	mirror("copy-acls", "--execute", "-o", "json").expect(0, `"added":[],"already_present":9,`)
	destination.pulsectl("", "quota", "set", "app", "--produce", "5000000")
	mirror("run", "--interval", "100ms").await(`progress topics=2 problems=0 lag=0 messages=5`)
	again := mirror("check")
	if again.expect(0); strings.Contains(again.said(), "lacks the ACL") || strings.Contains(again.said(), "--produce") {
		t.Error("the check still lists the ACLs or the quota that were copied")
	}
	consumer.Close()
	mirror("promote", "--interval", "100ms", "--quiet-period", "0", "--execute").
		expect(0, "copied the offsets of group billing", "promoted topic shop.orders")

	app := newClient(t, destination.as(destination.login("app", destination.secret)...))
	for _, topic := range []string{"shop.orders", "shop.cards"} {
		err := app.ProduceSync(within(t), &kgo.Record{Topic: topic}).FirstErr()
		if want := map[string]error{"shop.cards": kerr.TopicAuthorizationFailed}[topic]; !errors.Is(err, want) {
			t.Errorf("a write to %s returns %v, want %v", topic, err, want)
		}
	}
	// The copies are as old as their originals, unless those have no timestamp.
	destination.pulsectl("", "topic", "alter", "shop.cards", "--config", "retention.ms=2d", "--allow-data-loss")
	destination.pulsectl("", "topic", "alter", "shop.orders", "--config", "retention.ms=2d", "--allow-data-loss")
	processtest.Eventually(t, func() bool { return slices.Equal(logBounds(t, destination.broker, "shop.orders", 1), []int64{2, 4}) })
	if bounds := logBounds(t, destination.broker, "shop.cards", 1); !slices.Equal(bounds, []int64{0, 2}) {
		t.Errorf("shop.cards has the offsets %v, want both of its messages", bounds)
	}
}
