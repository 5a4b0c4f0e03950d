package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A language has shell commands, which run in the repository's root. $WORK is the directory that
// they install into, and $KAFKA holds the programs that use Kafka clients.
type language struct {
	name, title string
	records     int      // enough for a few seconds
	build       string   // the SDK's program
	buildKafka  string   // the Kafka client's program, if it is separate
	clients     []client // the first one is the SDK with its usual API
}

// phases are the parts of a client's run. In the last one, a worker of the group "workers" acks a
// quarter of the messages. Kafka clients without share groups leave it out.
var phases = []string{"produce", "consume", "work"}

// A client's command is given BROKERS TOPIC COUNT SIZE, and prints "PHASE SECONDS" for each phase. An SDK's
// command may then print "handle SECONDS", for reading all messages with a group's batch handler.
type client struct{ name, command string }

// native reports whether the client is one of PulseMQ's SDKs. The others speak Kafka's protocol.
func (c client) native() bool { return strings.HasPrefix(c.name, namePulseMQ) }

// dotnet is the system's installation, or the one from `make sdks`.
const dotnet = `PATH="$PATH:$PWD/clients/dotnet/.sdk/lib/dotnet" DOTNET_LTTNG=0 dotnet `

var languages = []language{
	{"go", "Go", 4e6, `go build -C bench/peers -o "$WORK/speed" ./clients/go`, "", []client{
		{"PulseMQ", `"$WORK/speed" pulsemq`},
		{"franz-go 1.22.6", `"$WORK/speed" franz-go`},
	}},
	{"python", "Python", 1e6, `python3 -m venv "$WORK" && "$WORK/bin/pip" install -q ./clients/python`,
		`"$WORK/bin/pip" install -q confluent-kafka==2.16.2`, []client{
			{"PulseMQ", `"$WORK/bin/python" clients/python/examples/speed.py`},
			{"PulseMQ, batch calls", `"$WORK/bin/python" clients/python/examples/speed_batches.py asyncio`},
			{"PulseMQ, blocking batch calls", `"$WORK/bin/python" clients/python/examples/speed_batches.py blocking`},
			{"confluent-kafka 2.16.2", `"$WORK/bin/python" "$KAFKA/speed.py" produce`},
			{"confluent-kafka 2.16.2, produce_batch", `"$WORK/bin/python" "$KAFKA/speed.py" produce_batch`},
		}},
	{"node", "Node", 1e6, `cd clients/node && npm install --no-audit && npx tsc`,
		`npm install --no-audit --prefix "$WORK" @platformatic/kafka@1.35.0 &&
		cp "$KAFKA/speed.mjs" "$WORK"`, []client{
			{"PulseMQ", `node clients/node/build/examples/speed.js`},
			{"@platformatic/kafka 1.35.0", `node "$WORK/speed.mjs"`},
		}},
	{"rust", "Rust", 4e6, `cd clients/rust &&
		cargo build --quiet --locked --release --no-default-features --example speed --target-dir "$WORK"`,
		`cd "$KAFKA" && cargo build --quiet --locked --release --target-dir "$WORK"`, []client{
			{"PulseMQ", `"$WORK/release/examples/speed"`},
			{"rdkafka 0.40.0", `"$WORK/release/kafka-speed"`},
		}},
	{"java", "Java", 4e6, `mvn -B -q -f clients/java package -DskipTests`,
		`for jar in org.apache.kafka:kafka-clients:4.4.0 org.slf4j:slf4j-api:2.0.20; do
			mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
				-Dartifact=$jar -DoutputDirectory="$WORK" || exit
		done && javac -cp "$WORK/*" -d "$WORK" "$KAFKA/Speed.java"`, []client{
			{"PulseMQ", `cd clients/java/conformance/target &&
			java -cp 'classes:dependency/*' io.pulsemq.conformance.Speed`},
			{"kafka-clients 4.4.0",
				`java -Dslf4j.internal.verbosity=ERROR -cp "$WORK:$WORK/*" Speed`},
		}},
	{"dotnet", "C#", 4e6, dotnet + `build --disable-build-servers -c Release -o "$WORK" \
		clients/dotnet/tests/PulseMQ.Conformance`, "", []client{
		{"PulseMQ", dotnet + `"$WORK/PulseMQ.Conformance.dll"`},
	}},
}

const allLanguages = "go,python,node,rust,java,dotnet"

// chooseLanguages returns the languages that the flag -only lists.
func chooseLanguages(only string) ([]language, error) {
	return choose("only", only, languages, func(l language) string { return l.name })
}

// declareSDKs is the suite that measures each client on one partition.
func declareSDKs(flags *flag.FlagSet) func(context.Context, *fixture) error {
	return declareLanguages(flags, language.measure)
}

// declareLanguages declares a suite that compares each SDK's public API with a Kafka client in the same
// language. If a language fails, the others are still measured.
func declareLanguages(flags *flag.FlagSet,
	measure func(language, context.Context, *fixture, client, int64) error) func(context.Context, *fixture) error {
	only := flags.String("only", allLanguages, "`languages` to measure")
	scale := flags.Float64("scale", 1, "multiplier for the number of records")
	rebuild := flags.Bool("build", true, "build the programs; false reuses the previous build")
	return func(ctx context.Context, f *fixture) (failed error) {
		chosen, err := chooseLanguages(*only)
		if err != nil {
			return err
		}
		for _, l := range chosen {
			var err error
			for _, build := range []string{l.build, l.buildKafka} {
				if *rebuild && err == nil {
					_, err = l.shell(ctx, build)
				}
			}
			for turn := 0; turn < f.runs*len(l.clients) && err == nil; turn++ {
				err = f.nestedRun(func(f *fixture) error {
					return measure(l, ctx, f, l.clients[turn%len(l.clients)], max(int64(float64(l.records)**scale), 10_000))
				})
			}
			for _, ours := range l.clients {
				for _, peer := range l.clients {
					if ours.native() && !peer.native() {
						f.addRatios(ours.name, peer.name)
					}
				}
			}
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", l.name, err))
			}
		}
		return failed
	}
}

// command prepares one of the language's shell commands.
func (l language) command(ctx context.Context, command string) *exec.Cmd {
	shell := exec.CommandContext(ctx, "sh", "-c",
		`WORK="$PWD/bin/languages/$0" KAFKA="$PWD/bench/peers/clients"; `+command, l.name)
	shell.Stderr, shell.WaitDelay = os.Stderr, time.Second
	return shell
}

func (l language) shell(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	out, err := l.command(ctx, command).Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	return string(out), err
}

// measure does one run of a client on a new broker.
func (l language) measure(ctx context.Context, f *fixture, c client, count int64) error {
	const topic, group = "speed", "workers"
	broker, err := f.startPulseMQ(ctx)
	if err != nil {
		return err
	}
	witness, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		return err
	}
	defer witness.Close()
	if _, err := witness.Admin().CreateQueue(ctx, pulsemq.QueueSpec{Name: topic, Group: group, Partitions: 1,
		Config: map[string]string{"durability": "sync"}}); err != nil {
		return err
	}
	address := broker.Kafka
	if c.native() {
		address = broker.Address
	}
	out, err := l.shell(ctx, fmt.Sprintln(c.command, address, topic, count, recordBytes))
	if err != nil {
		return err
	}
	var produce, consume, work, handle float64
	if n, err := fmt.Sscanf(out, "produce %g\nconsume %g\nwork %g\nhandle %g", &produce, &consume, &work, &handle); n < 2 {
		return fmt.Errorf("%s printed %q: %w", c.name, out, err)
	}
	if err := checkStored(ctx, witness, topic, count); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	f.record(l.name+", produce", c.name, report.UnitRecords, float64(count)/produce)
	f.record(l.name+", consume", c.name, report.UnitRecords, float64(count)/consume)
	if handle > 0 {
		f.record(l.name+", handle", c.name, report.UnitRecords, float64(count)/handle)
		f.record(l.name+", handle / consume", c.name, report.UnitShare, consume/handle)
	}
	if work == 0 {
		return nil
	}
	queue, err := witness.Admin().DescribeQueue(ctx, group)
	if err != nil {
		return err
	}
	if len(queue) != 1 || count-int64(queue[0].Ready+queue[0].Leased+queue[0].Delayed) < count/4 {
		return fmt.Errorf("%s acked fewer than %d jobs: %+v", c.name, count/4, queue)
	}
	f.record(l.name+", work", c.name, report.UnitRecords, float64(count/4)/work)
	return nil
}

// checkStored returns an error unless a topic has the given number of records.
func checkStored(ctx context.Context, witness *pulsemq.Client, topic string, want int64) error {
	ends, err := witness.Admin().ListOffsets(ctx, topic, pulsemq.OffsetLatest())
	var stored int64
	for _, end := range ends {
		stored += end.Offset
	}
	if err == nil && stored != want {
		return fmt.Errorf("the broker stored %d records, expected %d", stored, want)
	}
	return err
}
