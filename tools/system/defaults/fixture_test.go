package defaults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// orderedKeys is enough keys that some of them move when partitions are added.
const orderedKeys = 8

// build creates a fixture, and returns the text that stands for it in a call.
func (s *scene) build(fixture string) string {
	name := s.prefix + fixture
	switch fixture {
	case "log": // a topic with a consumer group that has read one message
		s.must(`Admin.CreateTopic {"Name": %q, "Partitions": 1}`, name)
		s.produce(s.track(name, kindStream), "k", finished, unread, unread)
		s.must(`Admin.SeekGroup %q, %q, {"0": 1}, false`, name, name)
	case "table": // a compacted topic
		s.must(`Admin.CreateTopic {"Name": %q, "Partitions": 1, "Config": {"cleanup.policy": "compact"}}`, name)
		t := s.track(name, kindPlain)
		s.produce(t, "a", unread)
		s.produce(t, "b", unread)
	case "jobs": // a queue whose failed job is in the topic $jobs.dead
		s.must(`Admin.CreateQueue {"Name": %q, "Partitions": 1}`, name)
		s.work(s.track(name, kindQueue))
	case "single": // a queue with one replica
		s.must(`Admin.CreateQueue {"Name": %q, "Partitions": 1, "Replicas": 1}`, name)
		s.work(s.track(name, kindQueue))
	case "plain": // a topic with a queue group, which keeps its failed job
		s.must(`Admin.CreateTopic {"Name": %q, "Partitions": 1}`, name)
		s.work(s.track(name, kindQueue))
	case "ordered": // a queue with a job for each of several keys
		s.must(`Admin.CreateQueue {"Name": %q, "Partitions": 1, "GroupConfig": {"order": "key"}}`, name)
		s.produceForEachKey(s.track(name, kindOrdered))
	case "later": // a topic with a delayed message and the cron schedule nightly
		s.must(`Admin.CreateTopic {"Name": %q, "Partitions": 1}`, name)
		processtest.Must(s.t, s.tryProduce(s.site.producer, s.track(name, kindDelayed), delayed,
			pulsemq.Message{Key: []byte("k"), ID: "reminder", Delay: time.Hour}))
		_, err := s.admin.SetSchedule(s.t.Context(), pulsemq.Schedule{Name: "nightly", Cron: "@yearly",
			Message: pulsemq.Message{Topic: name, Value: []byte(marker)}})
		processtest.Must(s.t, err)
	case "scratch": // an empty topic that the limited users may read
		name = "scratch-" + name
		s.must(`Admin.CreateTopic {"Name": %q, "Partitions": 1}`, name)
	case "user": // has a quota, a role, and a deny on the topic that has its name
		s.must(`Admin.CreateUser %q, %q, "role:viewer"`, name, password)
		s.must(`PUT /quotas/user:%s {"connections": 7}`, name)
		s.must(`Admin.CreateACLs "deny User:%s write on topic:%s"`, name, name)
	case "role":
		s.must(`POST /roles {"name": %q}`, name)
	case "paused":
		s.must(`Admin.PauseQueue "$jobs"`)
		return string(s.expand("$jobs"))
	case "new": // a name that nothing has
	case "path": // a file that doesn't exist
		return filepath.Join(s.t.TempDir(), name)
	case "backup":
		s.must(`pulsectl backup $path $log`)
		return string(s.expand("$path"))
	case "accessFile":
		return writeFile(s.t, "access.yaml", string(s.expand(`{"user:$new": {"roles": ["viewer"]}}`)))
	case "clusterFile":
		return writeFile(s.t, "cluster.yaml", string(s.expand(`{"topics": {"$log": {}}}`)))
	case "receipt": // of a job of $jobs that an HTTP worker holds
		return s.field("receipt", s.must(`POST /groups/$jobs/lease {"topic": "$jobs", "wait_seconds": 30, "lease_seconds": 5}`))
	case "connection":
		s.site.connect(s.t, admin, pulsemq.ClientName(name))
		return s.field("id", s.must("GET /connections?match=%s", name))
	case "transaction": // is open, and has written to the topic $scratch
		return s.openTransaction().ID
	case "escapedTransaction":
		return url.PathEscape(string(s.expand("$transaction")))
	case "transactionJSON":
		return s.encode(s.openTransaction())
	case "offsetsJSON": // the offsets of the group $log, moved back to the start
		offsets, err := s.admin.GroupOffsets(s.t.Context(), string(s.expand("$log")))
		processtest.Must(s.t, err)
		offsets[0].Committed = 0
		return s.encode(offsets)
	case "jobsID":
		d, err := s.admin.DescribeTopic(s.t.Context(), string(s.expand("$jobs")))
		processtest.Must(s.t, err)
		return s.encode(d.ID)
	case "delayedJSON":
		scheduled, err := s.admin.DescribeScheduled(s.t.Context(), string(s.expand("$later")), 1, nil)
		processtest.Must(s.t, err)
		return s.encode(scheduled.Messages[0])
	case "receiptJSON": // of the finished job of $jobs
		s.expand("$jobs")
		return s.fixtures[fixture]
	default:
		s.t.Fatalf("there is no fixture $%s", fixture)
	}
	return name
}

func (s *scene) encode(value any) string {
	text, err := json.Marshal(value)
	processtest.Must(s.t, err)
	return string(text)
}

// field returns the first string field with a name in a JSON output.
func (s *scene) field(name, output string) string {
	match := regexp.MustCompile(`"` + name + `":"([^"]+)"`).FindStringSubmatch(output)
	if match == nil {
		s.t.Fatalf("%s has no field %q", output, name)
	}
	return match[1]
}

func (s *scene) produceForEachKey(t *topic) {
	for key := range orderedKeys {
		s.produce(t, fmt.Sprint("key-", key), unread)
	}
}

// work gives a queue a job in every state. Offset 0 is finished, 1 has failed, 2 waits for a retry, and 3 to 5 are unread.
func (s *scene) work(t *topic) {
	ctx := processtest.Context(s.t)
	s.produce(t, "k", finished, failed, retrying)
	worker, err := s.site.clients[admin].NewQueueConsumer(t.name, pulsemq.QueueTopics(t.name))
	processtest.Must(s.t, err)
	for range t.messages {
		job, err := worker.Poll(ctx)
		processtest.Must(s.t, err)
		switch id := idOf(job.Value); {
		case strings.HasSuffix(id, finished):
			s.fixtures["receiptJSON"] = s.encode([]pulsemq.ReceiptOutcome{{Receipt: job.Receipt(), Outcome: proto.SettlementAck}})
			err = job.Ack().Wait(ctx)
		case strings.HasSuffix(id, failed):
			err = job.Reject("it is invalid").Wait(ctx)
		default:
			err = job.Nack(time.Hour, "try later").Wait(ctx)
		}
		processtest.Must(s.t, err)
	}
	processtest.Must(s.t, worker.Close(ctx))
	processtest.Eventually(s.t, func() bool { return s.queueState(t).Dying == 0 })
	s.produce(t, "k", unread, unread, poison)
}

// openTransaction starts a transaction that stays open until the scene ends.
func (s *scene) openTransaction() (open pulsemq.Transaction) {
	topic, ended := string(s.expand("$scratch")), make(chan error, 1)
	client := s.site.connect(s.t, admin, pulsemq.ClientName(topic))
	go func() {
		ended <- client.Transact(s.t.Context(), func(tx *pulsemq.Tx) error {
			for range 2 { // the second message doesn't fit in the buffer, so the first is written
				if err := tx.Send(&pulsemq.Message{Topic: topic, Value: make([]byte, 200<<10)}); err != nil {
					return err
				}
			}
			<-s.t.Context().Done()
			return context.Canceled
		}, pulsemq.TxTimeout(10*time.Minute))
	}()
	processtest.Eventually(s.t, func() error {
		if len(ended) > 0 {
			return errors.Join(errors.New("the transaction has ended"), <-ended)
		}
		for listed, err := range s.admin.ListTransactions(s.t.Context(), true) {
			if err != nil || strings.Contains(listed.Client, topic) {
				open = listed
				return err
			}
		}
		return processtest.Want(false, "the transaction is not listed")
	})
	return open
}
