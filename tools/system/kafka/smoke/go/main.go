//go:build smoke

// Command go runs clients for Go as ../../smoke_test.go drives them: CLIENT VERB ADDRESS. Its build
// tag keeps these libraries out of `make test-rest`.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// codecs are in the order of their numbers.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

var ctx = context.Background()

func main() {
	client, verb, address := os.Args[1], os.Args[2], os.Args[3]
	if verb == "consume" {
		map[string]func(string){"franz-go": consumeFranz, "sarama": consumeSarama,
			"kafka-go": consumeKafkaGo}[client](address)
	}
	if verb == "transact" {
		map[string]func(string){"sarama": transactSarama}[client](address)
	}
	for codec, name := range codecs {
		var values [][]byte
		for i := range 100 {
			values = append(values, fmt.Appendf(nil, "%s-%d", name, i))
		}
		check(map[string]func(string, int, [][]byte) error{"franz-go": produceFranz,
			"sarama": produceSarama, "kafka-go": produceKafkaGo}[client](address, codec, values))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func produceFranz(address string, codec int, values [][]byte) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(address),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression([]kgo.CompressionCodec{kgo.NoCompression(),
			kgo.GzipCompression(),
			kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}[codec]))
	check(err)
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: "smoke", Partition: int32(i % 4),
			Value: value})
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

func consumeFranz(address string) {
	c, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumerGroup("smoke"),
		kgo.ConsumeTopics("smoke"), kgo.AutoCommitInterval(200*time.Millisecond))
	check(err)
	for rewound := false; ; {
		for _, r := range c.PollFetches(ctx).Records() {
			if fmt.Println(string(r.Value)); string(r.Value) == "rewind" && !rewound {
				rewound = true
				c.SetOffsets(map[string]map[int32]kgo.EpochOffset{"smoke": {r.Partition: {Epoch: -1}}})
			}
		}
	}
}

// saramaConfig is the default, except that old releases default to a Kafka version without zstd.
func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	if !config.Version.IsAtLeast(sarama.V2_1_0_0) {
		config.Version = sarama.V2_1_0_0
	}
	return config
}

func produceSarama(address string, codec int, values [][]byte) error {
	config := saramaConfig()
	config.Producer.Return.Successes = true
	config.Producer.Compression = sarama.CompressionCodec(codec)
	config.Producer.Partitioner = sarama.NewRoundRobinPartitioner
	p, err := sarama.NewSyncProducer([]string{address}, config)
	check(err)
	var records []*sarama.ProducerMessage
	for _, value := range values {
		records = append(records, &sarama.ProducerMessage{Topic: "smoke",
			Value: sarama.ByteEncoder(value)})
	}
	return p.SendMessages(records)
}

func consumeSarama(address string) {
	config := saramaConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup([]string{address}, "smoke", config)
	check(err)
	for {
		log.Print(group.Consume(ctx, []string{"smoke"}, printer{address}))
	}
}

type printer struct{ address string }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (p printer) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	for r := range c.Messages() {
		fmt.Println(string(r.Value))
		if s.MarkMessage(r, ""); string(r.Value) == "rewind" {
			consumer, err := sarama.NewConsumer([]string{p.address}, saramaConfig())
			check(err)
			again, err := consumer.ConsumePartition("smoke", r.Partition, 0)
			check(err)
			for range r.Offset + 1 {
				fmt.Println(string((<-again.Messages()).Value))
			}
		}
	}
	return nil
}

func transactSarama(address string) {
	config := saramaConfig()
	// Sarama requires these settings for transactions.
	config.Producer.Transaction.ID, config.Producer.Idempotent = "smoke", true
	config.Producer.RequiredAcks, config.Net.MaxOpenRequests = sarama.WaitForAll, 1
	config.Producer.Return.Successes = true
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	producer, err := sarama.NewSyncProducer([]string{address}, config)
	check(err)
	group, err := sarama.NewConsumerGroup([]string{address}, "smoke", config)
	check(err)
	for {
		log.Print(group.Consume(ctx, []string{"smoke"}, copier{producer: producer}))
	}
}

type copier struct {
	printer
	producer sarama.SyncProducer
}

func (c copier) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		for _, end := range []func() error{c.producer.AbortTxn, c.producer.CommitTxn} {
			check(c.producer.BeginTxn())
			_, _, err := c.producer.SendMessage(&sarama.ProducerMessage{Topic: "output",
				Value: sarama.ByteEncoder(r.Value)})
			check(err)
			check(c.producer.AddMessageToTxn(r, "smoke", nil))
			check(end())
		}
		fmt.Println(string(r.Value))
	}
	return nil
}

func produceKafkaGo(address string, codec int, values [][]byte) error {
	w := &kafkago.Writer{Addr: kafkago.TCP(address), Topic: "smoke", BatchSize: 25,
		RequiredAcks: kafkago.RequireAll, Compression: kafkago.Compression(codec)}
	var records []kafkago.Message
	for _, value := range values {
		records = append(records, kafkago.Message{Value: value})
	}
	return w.WriteMessages(ctx, records...)
}

func consumeKafkaGo(address string) {
	reader := kafkago.NewReader(kafkago.ReaderConfig{Brokers: []string{address}, GroupID: "smoke",
		Topic: "smoke", CommitInterval: 200 * time.Millisecond, MaxWait: time.Second})
	for {
		if r, err := reader.ReadMessage(ctx); err != nil {
			log.Print(err)
		} else if fmt.Println(string(r.Value)); string(r.Value) == "rewind" {
			again := kafkago.NewReader(kafkago.ReaderConfig{Brokers: []string{address},
				Topic: "smoke", Partition: r.Partition})
			check(again.SetOffset(0))
			for range r.Offset + 1 {
				r, err := again.ReadMessage(ctx)
				check(err)
				fmt.Println(string(r.Value))
			}
		}
	}
}
