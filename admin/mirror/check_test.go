package mirror

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
)

// wantDifferences checks that each difference contains the text in its position.
func wantDifferences(t *testing.T, got []Difference, want ...string) {
	t.Helper()
	matches := len(got) == len(want)
	for i := 0; matches && i < len(got); i++ {
		matches = strings.Contains(fmt.Sprint(got[i]), want[i]) && got[i].Advice != ""
	}
	if !matches {
		t.Errorf("got the differences %v, want %q", got, want)
	}
}

func offlineCheck() *check {
	c := newCheck(New(&Source{}, nil, Options{}))
	c.here.settings = map[string]string{"producer.max-batch-bytes": "1MiB", "topics.timestamp-ahead-max": "1h", "offsets.retention": "7d"}
	return c
}

func TestCheckMergesOnlyDifferencesOfTheSameSeverity(t *testing.T) {
	c := offlineCheck()
	c.add(Warning, "topic", "a", "It differs.", "Fix it.")
	c.add(Critical, "topic", "b", "It differs.", "Fix it.")
	c.add(Warning, "topic", "c", "It differs.", "Fix it.")
	wantDifferences(t, c.differences(), "critical topic [b]", "warning topic [a c]")
}

func override(setting string) sourceSettings {
	key, value, _ := strings.Cut(setting, "=")
	return sourceSettings{key: {Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig}}
}

func TestCheckComparesTopicSettings(t *testing.T) {
	for setting, want := range map[string][]string{
		"cleanup.policy=delete,compact":          nil,
		"retention.ms=-1":                        nil,
		"retention.ms=60000":                     nil,
		"retention.bytes=0":                      {"allows is 1048576"},
		"retention.local.target.ms=5":            {"doesn't have this setting"},
		"compression.type=producer":              nil,
		"compression.type=lz4":                   {"more space"},
		"max.message.bytes=1048588":              nil,
		"max.message.bytes=2000000":              {"above 1MiB"},
		"max.message.bytes=50000000":             {"at most 16 MiB"},
		"message.format.version=0.11.0-IV2":      nil,
		"message.format.version=0.10.2-IV0":      {"critical"},
		"message.timestamp.before.max.ms=5":      {"old timestamps"},
		"message.timestamp.after.max.ms=5000":    {"doesn't lower"},
		"message.timestamp.after.max.ms=3600000": nil,
		"min.insync.replicas=2":                  nil,
		"min.insync.replicas=3":                  {"majority"},
		"unclean.leader.election.enable=true":    {"offline"},
		"remote.storage.enable=true":             {"local disks"},
		"segment.ms=60000":                       {"doesn't copy"},
		"durability=batch":                       nil,
		"preallocate=true":                       {"no effect"},
	} {
		t.Run(setting, func(t *testing.T) {
			c := offlineCheck()
			c.compareSettings("t", override(setting), map[string]string{"durability": "batch"}, 3)
			wantDifferences(t, c.differences(), want...)
		})
	}
}

func TestCheckComparesBrokerSettings(t *testing.T) {
	c := offlineCheck()
	for _, setting := range []string{"offsets.retention.minutes=10080", "offsets.retention.minutes=10081", "sasl.enabled.mechanisms=PLAIN",
		"sasl.enabled.mechanisms=PLAIN,GSSAPI", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/L", "authorizer.class.name=example.Own"} {
		c.compareBroker(override(setting))
	}
	wantDifferences(t, c.differences(), "not ACLs", "10081", "Kerberos", "rewrite principals")
}

func TestCheckWarnsOnlyOfAllowsForAnonymousClients(t *testing.T) {
	for permission, want := range map[kmsg.ACLPermissionType][]string{
		kmsg.ACLPermissionTypeAllow: {"The allow has no effect"}, kmsg.ACLPermissionTypeDeny: nil} {
		c := offlineCheck()
		c.checkACLs([]sourceACL{readACL("User:ANONYMOUS", "t", kmsg.ACLResourcePatternTypeLiteral, permission)})
		wantDifferences(t, c.differences(), want...)
	}
}

func TestCheckCountsReplicasAndWhatIsAlreadyCopied(t *testing.T) {
	node := report.Status{Broker: report.Broker{DiskFreeBytes: 60, MemoryLimitBytes: 1 << 30}, Topics: []report.TopicActivity{{Name: "t", SizeBytes: 40}}}
	for size, want := range map[int64][]string{70: nil, 90: {"warning size"}, 110: {"[t] A partition", "critical size []"}} {
		c := offlineCheck()
		c.here.nodes, c.replicas, c.tiered["tiered"] = []report.Status{node, node, node}, map[string]int{"t": 3, "tiered": 3}, true
		c.compareSizes(nil, map[partitionKey]int64{{"t", 0}: size, {"tiered", 0}: 500, {"excluded", 0}: 500})
		wantDifferences(t, c.differences(), want...)
	}
}

func TestCheckComparesGroups(t *testing.T) {
	c := offlineCheck()
	c.compareGroup(&sourceGroup{name: "plain", commits: map[partitionKey]commit{{"t", 0}: {1, "text"}}})
	c.compareGroup(&sourceGroup{name: "app", protocol: "streams", commits: map[partitionKey]commit{{"t", 0}: {1, "\xff"}}})
	c.compareGroup(&sourceGroup{name: strings.Repeat("x", 256), queue: true})
	c.compareMembers(&kmsg.ConsumerGroupDescribeResponseGroup{Group: "wide", AssignorName: "range",
		Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{{SubscribedTopics: make([]string, 100_000)}}})
	wantDifferences(t, c.differences(), "protocol=streams", "group's name", "topics in a subscription", "mixes", "assignor=range",
		"share group", "[app] The mirror drops")
}

func TestCheckChangesNothing(t *testing.T) {
	source, destination := startFixture(t), startFixture(t, "topics.auto-create=true")
	for _, topic := range []string{"logs", "traces", "excluded"} {
		source.create(topic, 1, core.KafkaSettingPrefix+"compression.type=zstd")
	}
	source.create("taken", 1)
	source.commit("g", "taken", 0)
	destination.create("taken", 1)
	destination.produce("taken", 0, "ours")
	topics := func() string {
		return fmt.Sprint(source.admin.ListTopics(source.ctx)) + fmt.Sprint(destination.admin.ListTopics(source.ctx))
	}
	before := topics()
	found, err := newMirror(source, destination, Options{Topics: Select(nil, []string{"excluded"})}).Check(source.ctx)
	must(t, err)
	wantDifferences(t, found, "critical topic [taken]", "topics.auto-create=false", "[logs traces] compression.type")
	if after := topics(); after != before {
		t.Errorf("the topics were %s, and are now %s", before, after)
	}
}

func TestCheckReportsAPatternThatSelectsNothing(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("orders", 1)
	found, err := newMirror(source, destination, Options{Topics: Select([]string{"odrers*"}, nil)}).Check(source.ctx)
	must(t, err)
	wantDifferences(t, found, "unchecked topic [odrers*]")
}

func TestCheckComparesTheDefaultRetention(t *testing.T) {
	for settings, want := range map[string][]string{
		"log.retention.hours=168":                           nil,
		"log.retention.hours=720":                           {"hours=720: The destination's default is 7d"},
		"log.retention.hours=-1":                            {"hours=-1"},
		"log.retention.hours=168 log.retention.minutes=5":   {"minutes=5"},
		"log.retention.hours=24 log.retention.ms=604800000": nil,
	} {
		c, source := offlineCheck(), sourceSettings{}
		for setting := range strings.FieldsSeq(settings) {
			maps.Copy(source, override(setting))
		}
		c.here.settings["retention.ms"] = "7d"
		c.compareBroker(source)
		wantDifferences(t, c.differences(), want...)
	}
}

func TestCheckEstimatesAGroupsStoredState(t *testing.T) {
	for topics, want := range map[int][]string{2000: nil, 5000: {"bytes of stored state"}} {
		c, g := offlineCheck(), &sourceGroup{name: "sink", protocol: "consumer", commits: map[partitionKey]commit{}}
		for i := range topics {
			g.commits[partitionKey{fmt.Sprintf("%080d", i), 0}] = commit{}
		}
		c.compareGroup(g)
		wantDifferences(t, c.differences(), want...)
	}
}

func TestCheckGivesTheDefaultQuotaItsOwnCommand(t *testing.T) {
	c := offlineCheck()
	for _, name := range []*string{new("app"), nil} {
		c.compareQuota(kmsg.DescribeClientQuotasResponseEntry{
			Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: name}},
			Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: "producer_byte_rate", Value: 5e6}}}, nil)
	}
	wantDifferences(t, c.differences(), "quota set --default", "quota set PRINCIPAL")
}
