package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// attributeFixture is a broker with the topics t and other.
type attributeFixture struct {
	*testing.T
	broker   *processtest.Node
	client   *pulsemq.Client
	producer *pulsemq.Producer
}

func newAttributeFixture(t *testing.T, partitions int, settings map[string]string) *attributeFixture {
	t.Parallel()
	s := &attributeFixture{T: t, broker: processtest.Start(t, "storage.retention-interval=1s", "broker.shards=2")}
	s.client = connect(t, s.broker)
	createTopic(t, s.client, "other", 2)
	queueTopic(t, s.client, partitions, settings)
	s.producer = s.newProducer()
	return s
}

func (s *attributeFixture) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *attributeFixture) newProducer() *pulsemq.Producer {
	p, err := s.client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionSnappy))
	s.check(err)
	return p
}

func (s *attributeFixture) crash() {
	s.broker.Crash()
	s.broker.Start()
}

// send sends numbers to t, and returns their results.
func (s *attributeFixture) send(p *pulsemq.Producer, count int,
	set func(int, *pulsemq.Message)) []pulsemq.Result {
	results, ctx := make([]pulsemq.Result, count), within(s.T)
	for i := range results {
		m := pulsemq.Message{Topic: "t", Value: []byte(strconv.Itoa(i))}
		set(i, &m)
		s.check(p.SendAsync(ctx, &m, func(r pulsemq.Result, err error) {
			if results[i] = r; err != nil {
				s.Error(err)
			}
		}))
	}
	s.check(p.Flush(ctx))
	return results
}

func (s *attributeFixture) read(topic string, options ...pulsemq.ConsumerOption) []pulsemq.Record {
	consumer, err := s.client.NewConsumer(append(options, pulsemq.ConsumerStopAtEnd())...)
	s.check(err)
	defer consumer.Close()
	s.check(consumer.AssignTopic(within(s.T), topic, pulsemq.StartOffset(0)))
	var all []pulsemq.Record
	for {
		records, err := consumer.Poll(within(s.T))
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			return all
		}
		s.check(err)
		all = append(all, records...)
	}
}

// wantEverywhere wants so many records by FETCH, by SUBSCRIBE and in a queue group.
func (s *attributeFixture) wantEverywhere(want int) {
	s.Helper()
	r := &queueRun{t: s.T, seen: map[string]int{}}
	stop := r.consume(s.client, func(_ context.Context, m *pulsemq.QueueMessage) error {
		r.deliver(m)
		return nil
	})
	settled(s.T, s.client)
	stop()
	got := [3]int{len(s.read("t", pulsemq.ConsumerMode(pulsemq.ConsumerPull))),
		len(s.read("t", pulsemq.ConsumerMode(pulsemq.ConsumerPush))), len(r.seen)}
	if got != [3]int{want, want, want} {
		s.Errorf("%v records, want %d", got, want)
	}
}

func TestRealBrokerDeduplicates(t *testing.T) {
	s := newAttributeFixture(t, 3, map[string]string{"dedup.window.ms": "1h"})
	withID := func(_ int, m *pulsemq.Message) { m.ID = string(m.Value) }
	var before []pulsemq.Result
	for _, count := range []int{5000, 9000, 9000} {
		results := s.send(s.newProducer(), count, withID)
		for i, r := range results {
			if r.Duplicate != (i < len(before)) || r.Duplicate &&
				(r.Offset != before[i].Offset || r.Partition != before[i].Partition) {
				t.Fatalf("message %d, after %d were stored: %+v", i, len(before), r)
			}
		}
		before = results
		s.crash()
	}
	s.wantEverywhere(9000)
	if r := s.read("t")[0]; r.ID() != string(r.Value) {
		t.Errorf("%s has the id %q", r.Value, r.ID())
	}
}

func TestRealBrokerDeduplicatesAcrossProducers(t *testing.T) {
	s := newAttributeFixture(t, 1, map[string]string{"dedup.window.ms": "1h"})
	const age = 20 * time.Millisecond
	client, err := pulsemq.Connect(within(t), s.broker.Clients, pulsemq.ClientMetadataAge(age))
	s.check(err)
	defer client.Close()
	idle, err := client.NewProducer()
	s.check(err)
	s.send(idle, 1, func(int, *pulsemq.Message) {})
	_, err = s.client.Admin().AlterTopic(within(t), "t", pulsemq.TopicChange{Partitions: 7})
	s.check(err)
	time.Sleep(3 * age)
	random, err := s.client.NewProducer(pulsemq.ProducerPartitioner(pulsemq.PartitionAtRandom))
	s.check(err)
	for round, p := range []*pulsemq.Producer{s.producer, idle, random} {
		for i, r := range s.send(p, 20, func(i int, m *pulsemq.Message) {
			if m.ID, m.Priority = fmt.Sprint("id", i), uint8(round); i%2 == 0 {
				m.Key = m.Value
			}
		}) {
			if r.Duplicate != (round > 0) {
				t.Errorf("message %d of producer %d: %+v", i, round, r)
			}
		}
	}
}

func TestRealBrokerExpiresMessages(t *testing.T) {
	s := newAttributeFixture(t, 1,
		map[string]string{"dead.letter.topic": "other", "queue.expired": "dead-letter"})
	soon := time.Now().Add(200 * time.Millisecond)
	s.send(s.producer, 3000, func(i int, m *pulsemq.Message) {
		if i%3 == 0 || i >= 300 {
			m.ExpiresAt = soon
		} else if i%3 == 1 {
			m.TTL = time.Hour
		}
	})
	s.crash()
	time.Sleep(time.Until(soon))
	s.wantEverywhere(200)
	deadLetters := s.read("other")
	if len(deadLetters) != 2800 || headerOf(&deadLetters[0], "mq-reason") != "expired" {
		t.Errorf("%d dead letters, the first: %+v", len(deadLetters), deadLetters[:min(1, len(deadLetters))])
	}
}

func TestRealBrokerExpiresTopicsAndRemovesTheirRecords(t *testing.T) {
	s := newAttributeFixture(t, 1,
		map[string]string{"message.ttl.ms": "1", "queue.ack.timeout.ms": "1h"})
	s.send(s.producer, 3000, func(int, *pulsemq.Message) {})
	s.crash()
	s.wantEverywhere(0)
	_, err := s.client.Admin().AlterTopic(within(t), "t",
		pulsemq.TopicChange{Set: map[string]string{"queue.ack.timeout.ms": "100"}})
	s.check(err)
	processtest.Eventually(t, func() bool {
		d, err := s.client.Admin().DescribeTopic(within(t), "t")
		processtest.Must(t, err)
		return d.Partitions[0].LogStartOffset == 3000
	})
	s.wantEverywhere(0)
}

func TestRealBrokerRequestAndReply(t *testing.T) {
	s := newAttributeFixture(t, 2, map[string]string{"dead.letter.topic": "other"})
	createTopic(t, s.client, "elsewhere", 1)
	ask := func(ctx context.Context, replyTopic, value string) (string, error) {
		requester, err := s.client.NewRequester(within(t), replyTopic)
		if err != nil {
			return "", err
		}
		defer requester.Close()
		reply, err := requester.Request(ctx, &pulsemq.Message{Topic: "t", Value: []byte(value)})
		return string(reply.Value), err
	}
	if _, err := ask(t.Context(), "other", "never"); !errors.Is(err, pulsemq.ErrInvalidRequest) {
		t.Errorf("without a deadline: %v", err)
	}
	if _, err := ask(within(t), "t", "never"); !errors.Is(err, pulsemq.ErrInvalidRequest) {
		t.Errorf("to the topic of the replies: %v", err)
	}
	short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := ask(short, "other", "never"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without a responder: %v", err)
	}
	s.send(s.producer, 1, func(_ int, m *pulsemq.Message) {
		m.Value = []byte("never")
		m.Headers = []pulsemq.Header{{Key: pulsemq.HeaderReplyTo, Value: []byte("elsewhere")}}
	})

	var asking sync.WaitGroup
	for i := range 8 {
		asking.Go(func() {
			if got, err := ask(within(t), "other", fmt.Sprint(i)); got != fmt.Sprint("re ", i) {
				t.Errorf("request %d: %q, %v", i, got, err)
			}
		})
	}
	processtest.Eventually(t, func() bool { return len(s.read("t")) == 9 })
	s.crash()
	respond := func(_ context.Context, r *pulsemq.Record) ([]byte, error) {
		switch string(r.Value) {
		case "never":
			t.Errorf("the responder got %+v", r)
		case "large":
			return make([]byte, 4<<20), nil
		case "bad":
			return nil, errors.New("no such thing")
		}
		return append([]byte("re "), r.Value...), nil
	}
	defer (&queueRun{t: t, seen: map[string]int{}}).consume(s.client,
		s.producer.Responder(respond, "other"))()
	asking.Wait()
	var failed *pulsemq.ReplyError
	if _, err := ask(within(t), "other", "bad"); !errors.As(err, &failed) ||
		failed.Text != "no such thing" {
		t.Errorf("a request that fails: %v", err)
	}
	if _, err := ask(within(t), "other", "large"); !errors.As(err, &failed) {
		t.Errorf("a reply that is too large: %v", err)
	}
	settled(t, s.client)
}
