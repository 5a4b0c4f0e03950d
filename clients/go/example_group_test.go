package pulsemq_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A service handles messages until it gets a signal, and then finishes the running handlers.
func ExampleGroupConsumer_Handle() {
	ctx := begin("receipts", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "receipts", "receipt 1")

	group, err := client.NewGroupConsumer("accounting", pulsemq.GroupTopics("receipts"),
		pulsemq.GroupConcurrency(4))
	if err != nil {
		log.Fatal(err)
	}
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(running, func() {
		closing, cancel := context.WithTimeout(ctx, 25*time.Second)
		defer cancel()
		group.Close(closing) // the Close below returns its error
	})
	err = group.Handle(ctx, func(ctx context.Context, record *pulsemq.Record) error {
		stop() // only in this demo: a signal arrives mid-message
		fmt.Printf("booked %s\n", record.Value)
		return nil
	})
	if err := errors.Join(err, group.Close(ctx)); err != nil { // commits and leaves the group
		log.Fatal(err)
	}
	// Output: booked receipt 1
}

// A bulk writer stores each batch with one statement. The batch is committed only if that succeeds.
func ExampleGroupConsumer_HandleBatches() {
	ctx := begin("visits", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "visits", "home", "cart", "checkout")

	group, err := client.NewGroupConsumer("archive", pulsemq.GroupTopics("visits"),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd()))
	if err != nil {
		log.Fatal(err)
	}
	err = group.HandleBatches(ctx, func(ctx context.Context, records []pulsemq.Record) error {
		fmt.Println("inserting", len(records), "rows")
		return nil
	})
	if err := errors.Join(err, group.Close(ctx)); err != nil { // commits and leaves the group
		log.Fatal(err)
	}
	// Output: inserting 3 rows
}

// A handler's message is committed only when the messages that it has sent are stored.
func ExampleGroupConsumer_Handle_sending() {
	ctx := begin("copies", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: "originals"}); err != nil {
		log.Fatal(err)
	}
	fill(ctx, client, "originals", "page 1")
	group, err := client.NewGroupConsumer("copiers", pulsemq.GroupTopics("originals"),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd()))
	if err != nil {
		log.Fatal(err)
	}
	producer, err := client.NewProducer()
	if err != nil {
		log.Fatal(err)
	}

	err = group.Handle(ctx, func(ctx context.Context, record *pulsemq.Record) error {
		return producer.SendAsync(ctx, &pulsemq.Message{Topic: "copies", Value: record.Value}, nil)
	})
	if err := errors.Join(err, group.Close(ctx)); err != nil {
		log.Fatal(err)
	}
	printFirst(ctx, client, "copies")
	// Output: page 1
}

// A Records loop acks each message after its work, and the acks are committed in the background. After a crash,
// about a second of messages is repeated.
func ExampleGroupConsumer_Records() {
	ctx := begin("invoices", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "invoices", "one", "two", "three")

	group, err := client.NewGroupConsumer("billing", pulsemq.GroupTopics("invoices"))
	if err != nil {
		log.Fatal(err)
	}
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	var failure error
	for record, err := range group.Records(running) { // ends after the current message
		if failure = err; err != nil {
			log.Print(err) // the loop continues unless the error is permanent
			continue
		}
		fmt.Printf("%s\n", record.Value)
		group.Ack(record)
		if record.Offset == 2 { // a real service keeps running
			stop()
		}
	}
	if err := group.Close(running); err != nil { // commits and leaves the group
		log.Fatal(err)
	}
	if running.Err() == nil {
		log.Fatal(failure)
	}

	offsets, err := client.Admin().GroupOffsets(ctx, "billing")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the group resumes at offset", offsets[0].Committed)
	// Output:
	// one
	// two
	// three
	// the group resumes at offset 3
}

// For at-least-once delivery, process and then commit. If the program crashes in between or the
// commit fails, the messages are redelivered.
func ExampleGroupConsumer_Commit_atLeastOnce() {
	ctx := begin("shipments", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "shipments", "chair", "table")

	group, err := client.NewGroupConsumer("warehouse", pulsemq.GroupTopics("shipments"))
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close(ctx)
	// A signal interrupts Poll, but not Commit.
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	for n := 0; n < 2; {
		records, err := group.Poll(running)
		if running.Err() != nil {
			break // shutting down
		}
		if e, ok := errors.AsType[*pulsemq.PartitionError](err); ok && (e.Temporary() || errors.Is(e, pulsemq.ErrUnknownTopic)) {
			log.Print(err) // the group resumes when the cause is fixed
			continue
		}
		if err != nil {
			log.Fatal(err)
		}
		for _, record := range records {
			fmt.Printf("packing %s\n", record.Value) // must be idempotent
			n++
		}
		if err := group.Commit(ctx); err != nil { // acks this poll
			log.Print("these records may be processed again: ", err)
		}
	}
	// Output:
	// packing chair
	// packing table
}

// In manual mode, a loop passes messages to other goroutines, which ack them in any order.
func ExampleGroupConsumer_Ack() {
	ctx := begin("photos", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "photos", "cat.png", "dog.png")

	group, err := client.NewGroupConsumer("gallery", pulsemq.GroupTopics("photos"),
		pulsemq.GroupAutoCommit(0)) // manual mode
	if err != nil {
		log.Fatal(err)
	}
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	slots := make(chan struct{}, 16)
	var failure error
	for record, err := range group.Records(running) {
		if failure = err; err != nil {
			log.Print(err) // the loop continues unless the error is permanent
			continue
		}
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			fmt.Printf("resized %s\n", record.Value)
			group.Ack(record)
		}()
		if record.Offset == 1 { // a real service keeps running
			stop()
		}
	}
	if err := group.Drain(ctx); err != nil { // waits for the acks, commits and leaves the group
		log.Fatal(err)
	}
	if running.Err() == nil {
		log.Fatal(failure)
	}
	// Unordered output:
	// resized cat.png
	// resized dog.png
}

// For at-most-once delivery, commit first and process only what was committed. If the program
// crashes in between, the messages are lost.
func ExampleGroupConsumer_Commit_atMostOnce() {
	ctx := begin("alarms", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "alarms", "fire", "water")

	group, err := client.NewGroupConsumer("siren", pulsemq.GroupTopics("alarms"))
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close(ctx)
	for n := 0; n < 2; {
		records, err := group.Poll(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if err := group.Commit(ctx); err != nil {
			log.Print("skipping messages that may not be committed: ", err)
			continue
		}
		for _, record := range records {
			fmt.Printf("sounding for %s\n", record.Value) // never redelivered
			n++
		}
	}
	// Output:
	// sounding for fire
	// sounding for water
}

// Rebalance callbacks can keep state per partition, here a sum, and save it when the partition is
// revoked. They run in the background while messages from other partitions are being processed.
func ExampleGroupOnRevoked() {
	ctx := begin("meters", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "meters", "1", "22", "333")

	var mu sync.Mutex
	bytes := map[uint32]int{}
	group, err := client.NewGroupConsumer("sums", pulsemq.GroupTopics("meters"),
		pulsemq.GroupOnAssigned(func(partitions []pulsemq.GroupPartition) {
			// This runs before the partitions' first message.
			mu.Lock()
			defer mu.Unlock()
			for _, p := range partitions {
				fmt.Println("partition", p.Partition, "from offset", p.Offset)
				bytes[p.Partition] = 0
			}
		}),
		pulsemq.GroupOnRevoked(func(partitions []pulsemq.GroupPartition) {
			// This runs after the partitions' last message.
			mu.Lock()
			defer mu.Unlock()
			for _, p := range partitions {
				fmt.Println("partition", p.Partition, "up to offset", p.Offset, "has",
					bytes[p.Partition], "bytes")
				delete(bytes, p.Partition)
			}
		}),
		pulsemq.GroupOnLost(func(partitions []pulsemq.GroupPartition) {
			// Another consumer may own the partitions, so nothing can be saved.
			mu.Lock()
			defer mu.Unlock()
			for _, p := range partitions {
				delete(bytes, p.Partition)
			}
		}),
	)
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	for record, err := range group.Records(running) {
		if err != nil {
			log.Fatal(err)
		}
		mu.Lock()
		if _, mine := bytes[record.Partition]; mine {
			bytes[record.Partition] += len(record.Value)
		}
		mu.Unlock()
		group.Ack(record)
		if record.Offset == 2 {
			stop()
		}
	}
	if err := group.Close(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// partition 0 from offset 0
	// partition 0 up to offset 3 has 6 bytes
}

// With GroupStartNone, a partition without a committed offset reports an error, and the application
// chooses where to start.
func ExampleGroupStartNone() {
	ctx := begin("journal", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "journal", "old", "new")

	group, err := client.NewGroupConsumer("audit", pulsemq.GroupTopics("journal"),
		pulsemq.GroupStartNone())
	if err != nil {
		log.Fatal(err)
	}
	defer group.Close(ctx)
	within, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		records, err := group.Poll(within)
		var about *pulsemq.PartitionError
		if errors.As(err, &about) && errors.Is(err, pulsemq.ErrNoOffset) {
			fmt.Println("the group has never read partition", about.Partition)
			if err := group.Seek(within, about.Topic, about.Partition,
				pulsemq.StartOffset(1)); err != nil {
				log.Fatal(err)
			}
			continue
		}
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s\n", records[0].Value)
		return
	}
	// Output:
	// the group has never read partition 0
	// new
}

// For exactly-once effects, store the offset in the same database transaction as the results, and
// seek to it when the partition is assigned. The group's committed offset is then irrelevant.
func ExampleGroupOnRebalance() {
	ctx := begin("transfers", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "transfers", "10", "20", "30")

	var database struct { // stands in for a real database
		sync.Mutex
		balance string
		next    int64
	}
	database.balance, database.next = "10", 1 // left by an earlier run
	group, err := client.NewGroupConsumer("balances",
		pulsemq.GroupTopics("transfers"),
		pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
			Prepare: func(ctx context.Context, group *pulsemq.GroupConsumer,
				partitions []pulsemq.GroupPartition) error {
				database.Lock()
				defer database.Unlock()
				for _, p := range partitions {
					if err := group.Seek(ctx, p.Topic, p.Partition,
						pulsemq.StartOffset(database.next)); err != nil {
						return err // the consumer ends, instead of reading from the wrong offset
					}
				}
				return nil
			},
		}),
	)
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	for record, err := range group.Records(running) {
		if err != nil {
			log.Fatal(err)
		}
		database.Lock() // one transaction
		database.balance += "+" + string(record.Value)
		database.next = record.Offset + 1
		database.Unlock()
		group.Ack(record)
		if record.Offset == 2 {
			stop()
		}
	}
	if err := group.Close(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("balance", database.balance, "and next offset", database.next)
	// Output:
	// balance 10+20+30 and next offset 3
}

// CommitRecord acks a message and waits until its partition is committed. Each call is a round trip,
// so this example only acks the other messages.
func ExampleGroupConsumer_CommitRecord() {
	ctx := begin("letters", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	group, err := client.NewGroupConsumer("archive",
		pulsemq.GroupTopics("letters"),
		pulsemq.GroupStart(pulsemq.StartLatest()),
	)
	if err != nil {
		log.Fatal(err)
	}
	partitions, err := group.WaitAssigned(ctx) // messages sent after this are received
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("reading", len(partitions), "partition")
	fill(ctx, client, "letters", "a", "b", "c", "d")

	for record, err := range group.Records(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if record.Offset%3 == 2 {
			if err := group.CommitRecord(ctx, record); err != nil {
				log.Print("others may have it: ", err)
			}
			break
		}
		group.Ack(record)
	}
	if err := group.Close(ctx); err != nil {
		log.Fatal(err)
	}
	offsets, err := client.Admin().GroupOffsets(ctx, "archive")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the group resumes at offset", offsets[0].Committed)
	// Output:
	// reading 1 partition
	// the group resumes at offset 3
}

// To stop a Poll loop, call Drain from another goroutine. It stops deliveries and waits until the
// messages from the last Poll are acked and committed.
func ExampleGroupConsumer_Drain() {
	ctx := begin("parcels", 1)
	client, err := pulsemq.Connect(ctx, brokers)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fill(ctx, client, "parcels", "small", "large")

	group, err := client.NewGroupConsumer("delivery", pulsemq.GroupTopics("parcels"))
	if err != nil {
		log.Fatal(err)
	}
	drained := make(chan error, 1)
	for n := 0; ; {
		records, err := group.Poll(ctx)
		if errors.Is(err, pulsemq.ErrClosed) {
			break
		}
		if err != nil {
			log.Fatal(err)
		}
		for _, record := range records {
			if n++; n == 1 { // simulates a signal handler
				go func() { drained <- group.Drain(ctx) }()
			}
			fmt.Printf("%s\n", record.Value)
		}
		group.AckBatch(records)
	}
	if err := <-drained; err != nil {
		log.Fatal(err)
	}
	offsets, err := client.Admin().GroupOffsets(ctx, "delivery")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the group resumes at offset", offsets[0].Committed)
	// Output:
	// small
	// large
	// the group resumes at offset 2
}
