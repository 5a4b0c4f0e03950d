package main

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// allTopics adds the topic that shows the mirror's progress to the applications' topics.
var allTopics = append(slices.Clone(topics), clock.topic)

type partition struct {
	topic  string
	number uint32
}

func partitionsOf(topic string) (all []partition) {
	for i := range partitionNumbers {
		all = append(all, partition{topic, uint32(i)})
	}
	return all
}

// A site is a standalone broker, through all its restarts.
type site struct {
	world       *world
	name, kafka string
	cluster     *process.Cluster
	client      *pulsemq.Client // nil while the site is down
	producer    *pulsemq.Producer
	empty       bool // it has lost its data, and no mirror has been started into it yet

	// serving is set from the start of a promotion to the end of a demotion. Only then may groups run here.
	serving atomic.Bool
}

func (w *world) newSite(name string) *site {
	s := &site{world: w, name: name, kafka: must(process.FreeAddress())}
	_, port, _ := net.SplitHostPort(s.kafka)
	s.cluster = must(process.NewCluster(filepath.Join(w.programs, "pulsemq"), filepath.Join(w.dir, name), 1,
		slices.Concat(process.Small, process.Set("broker.optimize-for=cpu", "admin.sample-interval=1s", "kafka.port="+port))...))
	s.node().Standalone = true
	return s
}

func (s *site) node() *process.Node { return s.cluster.Nodes[0] }

func (s *site) isUp() bool { return s.client != nil }

func (s *site) start() {
	check(s.cluster.Start())
	s.client = s.connect()
	s.producer = must(s.client.NewProducer(pulsemq.ProducerDeliveryTimeout(patience)))
}

func (s *site) connect() *pulsemq.Client {
	return must(pulsemq.Connect(s.world.ctx, s.node().Clients, pulsemq.ClientRequestTimeout(patience),
		pulsemq.ClientDialTimeout(patience), pulsemq.ClientFlushTimeout(time.Second), pulsemq.ClientLogger(slog.New(slog.DiscardHandler))))
}

// crash kills a site's broker and its applications.
func (w *world) crash(s *site) {
	s.cluster.Destroy()
	for _, g := range slices.Concat(w.groups, w.caches) {
		g.killAt(s)
	}
	s.serving.Store(false)
	if s.isUp() {
		s.client.Close()
		s.client = nil
	}
}

func (s *site) eraseDisks() {
	check(os.RemoveAll(s.node().Data))
	s.empty = true
}

func (s *site) createTopics() {
	for _, topic := range allTopics {
		must(s.client.Admin().CreateTopic(s.world.ctx, pulsemq.TopicSpec{Name: topic, Partitions: uint32(len(partitionNumbers))}))
	}
}

// read returns a topic's messages, or none if the site lacks the topic.
func (s *site) read(topic string) (all []pulsemq.Record) {
	client := s.connect() // the topic may have been replaced
	defer client.Close()
	if _, err := client.Admin().DescribeTopic(s.world.ctx, topic); errors.Is(err, pulsemq.ErrUnknownTopic) {
		return nil
	}
	consumer := must(client.NewConsumer(pulsemq.ConsumerStopAtEnd()))
	defer consumer.Close()
	check(consumer.AssignTopic(s.world.ctx, topic, pulsemq.StartEarliest()))
	for {
		records, err := consumer.Poll(s.world.ctx)
		if all = append(all, records...); errors.Is(err, pulsemq.ErrEndOfLog) {
			return all
		}
		check(err)
	}
}

// committed returns a consumer group's offsets in a topic.
func (s *site) committed(group, topic string) map[partition]int64 {
	offsets, err := s.client.Admin().GroupOffsetsIn(s.world.ctx, group, topic)
	if !errors.Is(err, pulsemq.ErrUnknownGroup) && !errors.Is(err, pulsemq.ErrUnknownTopic) {
		check(err)
	}
	found := map[partition]int64{}
	for _, o := range offsets {
		if o.Committed >= 0 {
			found[partition{topic, o.Partition}] = o.Committed
		}
	}
	return found
}

// from is the flag that makes a site the source of a mirror command.
func (s *site) from() string { return " --from kafka://" + s.kafka }

func (s *site) command(line string) *exec.Cmd {
	arguments := append([]string{"--brokers", s.node().Clients, "--timeout", patience.String()}, strings.Fields(line)...)
	command := exec.CommandContext(s.world.ctx, filepath.Join(s.world.programs, "pulsectl"), arguments...)
	command.Env = process.Environment()
	return command
}

// pulsectl runs a command against a site. Its error has the last line of the standard error.
func (s *site) pulsectl(line string) (output []byte, _ error) {
	var stderr strings.Builder
	command := s.command(line)
	command.Stderr = &stderr
	output, err := command.Output()
	s.world.note("at %s: pulsectl %s\n%s%s", s.name, line, &stderr, output)
	if err != nil {
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		return output, errors.New(err.Error() + ": " + lines[len(lines)-1])
	}
	return output, nil
}

// order runs a command that must succeed. If it fails, the operator first follows the error's advice.
func (s *site) order(what, line string) {
	if _, err := s.pulsectl(line); err != nil {
		s.world.review(s, err.Error())
		fail(what+" failed", "at site %s: %v", s.name, err)
	}
}
