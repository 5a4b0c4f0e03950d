package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/core"
)

// partitionsPerGiB is about how many partitions a node can hold for each GiB of memory.limit.
const partitionsPerGiB = 60_000

// destination describes the destination's nodes. It is empty if one of them could not be asked.
type destination struct {
	nodes    []report.Status
	settings map[string]string // of the first node
}

func (c *check) readDestination(ctx context.Context) {
	brokers, err := within(ctx, c.Mirror, c.admin.Brokers)
	read := func(node uint32, name string, into any) error {
		ctx, cancel := c.request(ctx)
		defer cancel()
		document, err := c.admin.DescribeBroker(ctx, node, name, nil)
		return cmp.Or(err, json.Unmarshal(document, into))
	}
	var settings []report.Setting
	nodes := make([]report.Status, len(brokers))
	for i, b := range brokers {
		if err = cmp.Or(err, read(b.NodeID, report.OfStatus, &nodes[i])); i == 0 {
			err = cmp.Or(err, read(b.NodeID, report.OfSettings, &settings))
		}
	}
	if c.failed(err, "cluster", "", "read the destination's settings and free space", "operate on the destination") {
		return
	}
	c.here = destination{nodes, map[string]string{}}
	for _, s := range settings {
		c.here.settings[s.Key] = s.Value
	}
}

// checkBrokers compares the settings of one broker in each cluster.
func (c *check) checkBrokers(ctx context.Context) {
	var id string
	err := askSource(ctx, c.Mirror, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}, func(r *kmsg.MetadataResponse) int16 {
		if len(r.Brokers) == 0 {
			return kerr.BrokerNotAvailable.Code
		}
		id = fmt.Sprint(r.Brokers[0].NodeID)
		return 0
	})
	var settings sourceSettings
	if err == nil {
		settings, err = c.readSettings(ctx, kmsg.ConfigResourceTypeBroker, id)
	}
	if !c.failed(err, "cluster", "", "read the source's broker settings", "DescribeConfigs on the source's cluster") {
		if c.source.isPulseMQ.Load() { // behaviorSettings has the exact value
			delete(settings, "offsets.retention.minutes")
		}
		c.compareBroker(settings)
	}
}

func (c *check) compareBroker(settings sourceSettings) {
	source, here := settings.values(), c.here.settings
	warn := func(key, text, advice string) {
		c.add(Warning, "cluster", "", fmt.Sprintf("%s=%s: %s", key, source[key], text), advice)
	}
	for key, ours := range map[string]string{"auto.create.topics.enable": "topics.auto-create", "num.partitions": "partitions.default-count"} {
		if source[key] != "" && here[ours] != "" && source[key] != here[ours] {
			warn(key, "The destination has "+here[ours]+".", fmt.Sprintf("Set %s=%s if applications rely on it.", ours, source[key]))
		}
	}
	atLeast := func(key string, unit time.Duration, ours string) {
		if limit, err := core.ParseDuration(here[ours]); err == nil && number(source[key]) > int64(limit/unit) {
			warn(key, "The destination's limit is "+here[ours]+".", "Raise "+ours+".")
		}
	}
	atLeast("offsets.retention.minutes", time.Minute, "offsets.retention")
	atLeast("transaction.max.timeout.ms", time.Millisecond, "transactions.timeout-max")
	if key, retention := defaultRetention(source); key != "" && here["retention.ms"] != "" &&
		limitOf("retention.ms", retention) != limitOf("retention.ms", here["retention.ms"]) {
		warn(key, "The destination's default is "+here["retention.ms"]+". It applies to new topics, and to mirrored ones if a tool removes their overrides.",
			"Set retention.ms in the destination's configuration.")
	}
	for key, value := range source {
		switch {
		case !settings.chosen(key) || value == "":
		case strings.HasSuffix(key, "sasl.enabled.mechanisms") && (strings.Contains(value, "GSSAPI") || strings.Contains(value, "AWS_MSK_IAM")):
			warn(key, "PulseMQ supports neither Kerberos nor IAM.", "Move those clients to SCRAM, OAuth or client certificates.")
		case key == "ssl.principal.mapping.rules" && value != "DEFAULT", key == "principal.builder.class":
			warn(key, "PulseMQ doesn't rewrite principals, so a copied ACL may miss its client.",
				"Add each certificate's ACLs, including its denies, for its full subject or for Cert:NAME (see tls.client-name).")
		case key == "authorizer.class.name" && !strings.HasSuffix(value, ".StandardAuthorizer") && !strings.HasSuffix(value, "AclAuthorizer"):
			warn(key, "This authorizer may have rules that are not ACLs.", "Recreate them as grants or ACLs.")
		case strings.HasSuffix(key, ".policy.class.name"), key == "delete.topic.enable" && value == "false":
			warn(key, "PulseMQ has no such restriction.", "Use permissions and quotas instead.")
		}
	}
}

// defaultRetention returns the broker setting that decides the source's retention, and its value as retention.ms.
func defaultRetention(source map[string]string) (key, retention string) {
	for _, s := range []struct {
		key    string
		millis int64
	}{{"log.retention.ms", 1}, {"log.retention.minutes", 60_000}, {"log.retention.hours", 3_600_000}} {
		if value := source[s.key]; value != "" {
			millis := strconv.FormatInt(max(-1, number(value)*s.millis), 10)
			return s.key, wantedSettings(map[string]string{"retention.ms": millis})["retention.ms"]
		}
	}
	return "", ""
}

// number returns 0 for a text that is not an integer.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// checkSizes compares the selected topics with the destination's disks and memory.
func (c *check) checkSizes(ctx context.Context, topics []sourceTopic) {
	sizes := map[partitionKey]int64{}
	err := askSource(ctx, c.Mirror, kmsg.NewPtrDescribeLogDirsRequest(), func(r *kmsg.DescribeLogDirsResponse) int16 {
		if len(r.Dirs) == 0 { // before Kafka 3.2, a denial has no error code
			return cmp.Or(r.ErrorCode, kerr.ClusterAuthorizationFailed.Code)
		}
		for _, dir := range r.Dirs {
			r.ErrorCode = cmp.Or(r.ErrorCode, dir.ErrorCode)
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					key := partitionKey{t.Topic, p.Partition}
					sizes[key] = max(sizes[key], p.Size)
				}
			}
		}
		return r.ErrorCode
	})
	c.failed(err, "size", "", "read the sizes of the source's partitions", "Describe on the source's cluster")
	if len(c.here.nodes) > 0 {
		c.compareSizes(topics, sizes)
	}
}

func (c *check) compareSizes(topics []sourceTopic, sizes map[partitionKey]int64) {
	const moreSpace = "Add disk space, lower the retention, or mirror with --config remote.storage.enable=true."
	reserve, _ := core.ParseSize(c.here.settings["storage.min-free"])
	var free, freeMax, partitionsMax int64
	for _, node := range c.here.nodes {
		room := max(0, node.Broker.DiskFreeBytes-int64(reserve))
		for _, t := range node.Topics {
			if c.replicas[t.Name] > 0 && !c.tiered[t.Name] { // already copied
				room += t.SizeBytes
			}
		}
		free, freeMax = free+room, max(freeMax, room)
		partitionsMax += min(node.Broker.MemoryLimitBytes*partitionsPerGiB>>30, core.PartitionsPerNodeMax)
	}
	var bytes, partitions int64
	for key, size := range sizes {
		if replicas := c.replicas[key.topic]; replicas > 0 && !c.tiered[key.topic] {
			if bytes += size * int64(replicas); size > freeMax {
				c.add(Critical, "size", key.topic, "A partition is larger than the free space of any node.", moreSpace)
			}
		}
	}
	if text := fmt.Sprintf("The topics need %s with their replicas, and the destination has room for %s.",
		words.Bytes(float64(bytes)), words.Bytes(float64(free))); bytes > free {
		c.add(Critical, "size", "", text, moreSpace)
	} else if bytes > free/5*4 {
		c.add(Warning, "size", "", text, moreSpace)
	}
	for _, t := range topics {
		partitions += int64(len(t.leaders) * c.replicas[t.name])
	}
	if partitions > partitionsMax {
		c.add(Critical, "size", "", fmt.Sprintf("The topics need %d partition replicas, and the destination can hold about %d.", partitions, partitionsMax),
			"Raise memory.limit, or add nodes.")
	}
}
