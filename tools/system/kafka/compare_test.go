package kafka

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var record = flag.Bool("record", false, "write "+kafkaResponses+" anew, from a real Kafka")

const kafkaResponses = "testdata/kafka-4.4.txt"

// The requests of testdata/requests.txt, in every version that is offered, are answered field by
// field as Apache Kafka answered them, except for what testdata/differences.txt explains.
func TestResponsesMatchKafkas(t *testing.T) {
	t.Parallel()
	ours := dial(t, startBroker(t).kafka)
	offered := ours.offered()
	awaitTransactions(ours)
	ours.ask(&kmsg.InitProducerIDRequest{}) // uses up producer ID 0, as startKafka does
	if *record {
		// Kafka answers changes before they can be seen.
		converse(startKafka(t), offered, 1500*time.Millisecond).write(t)
	}
	theirs, got := readResponses(t), converse(ours, offered, 0)
	var explained []*regexp.Regexp
	for _, line := range lines(t, "testdata/differences.txt") {
		explained = append(explained, regexp.MustCompile(line))
	}
	used := make([]bool, len(explained))
	all := maps.Clone(theirs)
	maps.Copy(all, got)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if slices.Equal(got[field], theirs[field]) {
			continue
		}
		if i := slices.IndexFunc(explained, func(e *regexp.Regexp) bool {
			return e.MatchString(field)
		}); i >= 0 {
			used[i] = true
		} else {
			t.Errorf("%s: here in versions %v, from Kafka in %v", field, got[field], theirs[field])
		}
	}
	for i := range used {
		if !used[i] {
			t.Errorf("%s is no difference any more", explained[i])
		}
	}
}

func startKafka(t *testing.T, settings ...string) conn {
	return startKafkaAt(t, freePort(t), freePort(t), settings...)
}

func startKafkaAt(t *testing.T, port, controllerPort string, settings ...string) conn {
	launch(t, append([]string{"./run-kafka", installed(t), t.TempDir(), port, controllerPort,
		"auto.create.topics.enable=false", "offsets.topic.num.partitions=1",
		"transaction.state.log.num.partitions=1"}, settings...)...)
	processtest.Eventually(t, func() error {
		c, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			return err
		}
		return c.Close()
	}, syscall.ECONNREFUSED)
	c := dial(t, "127.0.0.1:"+port)
	processtest.Eventually(t, func() bool {
		c.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
		return c.ask(&kmsg.OffsetFetchRequest{Version: 2,
			Group: "g"}).(*kmsg.OffsetFetchResponse).ErrorCode == 0 &&
			c.ask(&kmsg.InitProducerIDRequest{}).(*kmsg.InitProducerIDResponse).ErrorCode == 0
	})
	awaitTransactions(c)
	return c
}

// awaitTransactions waits until a single broker's transaction coordinators are ready.
func awaitTransactions(c conn) {
	processtest.Eventually(c.t, func() bool {
		return c.ask(&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1,
			CoordinatorKey: "t"}).(*kmsg.FindCoordinatorResponse).ErrorCode == 0 &&
			c.ask(&kmsg.ListTransactionsRequest{}).(*kmsg.ListTransactionsResponse).ErrorCode == 0
	})
}

// responses says for each "step field=value" in which versions it was answered.
type responses map[string][]string

// rounds is the most versions that a request has. Round n uses the nth, or the last.
const rounds = 14

// converse sends each step in all rounds. $NAME in a request is the round's own name of a topic or
// group, or what an earlier answer has given.
func converse(c conn, offered []kmsg.ApiVersionsResponseApiKey, pause time.Duration) responses {
	got := responses{}
	var known [rounds]map[string]string
	for round := range known {
		known[round] = map[string]string{"Name": fmt.Sprintf("round%02d", round)}
	}
	for _, line := range lines(c.t, "testdata/requests.txt") {
		words := strings.SplitN(line, " ", 3)
		for round, known := range known {
			m, api := parseRequest(c.t, offered, words[1], words[2], known)
			if api.ApiKey == int16(kmsg.Produce) {
				api.MinVersion = 3 // earlier ones are offered and rejected
			}
			m.SetVersion(min(api.MinVersion+int16(round), api.MaxVersion))
			version := strconv.Itoa(int(m.GetVersion()))
			flatten(words[0]+" ", reflect.ValueOf(c.ask(m)), known, func(field string) {
				if !slices.Contains(got[field], version) {
					got[field] = append(got[field], version)
				}
			})
		}
		if regexp.MustCompile("Create|Alter|Delete|EndTxn").MatchString(words[1]) {
			time.Sleep(pause)
		}
	}
	return got
}

// parseRequest makes a request of its name and its fields as JSON.
func parseRequest(t *testing.T, offered []kmsg.ApiVersionsResponseApiKey, name, fields string,
	known map[string]string) (kmsg.Request, kmsg.ApiVersionsResponseApiKey) {
	api := offered[slices.IndexFunc(offered, func(a kmsg.ApiVersionsResponseApiKey) bool {
		return kmsg.NameForKey(a.ApiKey) == name
	})]
	m := kmsg.RequestForKey(api.ApiKey)
	decoder := json.NewDecoder(strings.NewReader(os.Expand(fields, func(name string) string {
		return known[name]
	})))
	decoder.DisallowUnknownFields()
	must(t, decoder.Decode(m))
	return m, api
}

// chosen are fields whose values each broker chooses. They are compared by being set, and later
// requests can name them.
var chosen = []string{"TopicID", "MemberID", "LeaderID", "MemberEpoch", "ProducerID", "ClusterID",
	"Port", "Dir", "Size", "HeartbeatIntervalMillis", "Epoch", "AssignmentEpoch", "StartTimestamp"}

// flatten visits the fields of a response that are not zero, without the texts of errors.
func flatten(path string, v reflect.Value, known map[string]string, visit func(string)) {
	name := path[strings.LastIndexAny(path, ". ")+1:]
	switch {
	case name == "Version" || name == "UnknownTags" || name == "ErrorMessage":
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			flatten(path+"."+v.Type().Field(i).Name, v.Field(i), known, visit)
		}
	case v.IsZero():
	case v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct:
		flatten(path, v.Elem(), known, visit)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			if key := elementKey(v.Index(i).Interface(), i); key != "" {
				visit(path + key)
				flatten(path+key, v.Index(i), known, visit)
			}
		}
	default:
		if name == "RecordBatches" && v.Len() > 16 {
			clear(v.Bytes()[12:16]) // Kafka's first leader epoch is 0, ours 1
		}
		text, _ := json.Marshal(v.Interface())
		value := strings.ReplaceAll(string(text), known["Name"], "$Name")
		if slices.Contains(chosen, name) && value != "-1" {
			known[name], value = string(text), "$"+name
		}
		visit(path + "=" + value)
	}
}

// elementKey identifies an element of a list: by its name if the order is arbitrary, and otherwise by its index.
// It returns "" for a read-only topic setting, which is how PulseMQ marks those that Kafka lacks.
func elementKey(element any, index int) string {
	switch e := element.(type) {
	case kmsg.CreateTopicsResponseTopicConfig:
		if e.ReadOnly {
			return ""
		}
		return "[" + e.Name + "]"
	case kmsg.AddPartitionsToTxnResponseTopicPartition:
		index = int(e.Partition)
	}
	return fmt.Sprintf("[%d]", index)
}

func (a responses) write(t *testing.T) {
	text := "# What Apache Kafka 4.4.0 answered, and in which versions: go test -run Kafkas -record\n"
	for _, field := range slices.Sorted(maps.Keys(a)) {
		text += field + "\t" + strings.Join(a[field], " ") + "\n"
	}
	must(t, os.WriteFile(kafkaResponses, []byte(text), 0o644))
}

func readResponses(t *testing.T) responses {
	a := responses{}
	for _, line := range lines(t, kafkaResponses) {
		field, versions, _ := strings.Cut(line, "\t")
		a[field] = strings.Fields(versions)
	}
	return a
}

// lines are those of a file that are neither empty nor comments.
func lines(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	must(t, err)
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return line == "" || line[0] == '#'
	})
}
