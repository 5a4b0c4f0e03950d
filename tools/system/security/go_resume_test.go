package security

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestGoMembersResumeWhenAccessReturns(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	const grant = "consume on topic:t"
	s.topic("t")
	s.user("app", grant, "join on group:*")
	check(os.WriteFile(s.path("password"), []byte(secret), 0o600))
	log := must(os.Create(s.path("client.log")))
	defer log.Close()
	client := s.client(pulsemq.ClientUserFunc("app", pulsemq.FromFile(s.path("password"))),
		pulsemq.ClientLogger(slog.New(slog.NewTextHandler(log, nil))))
	awaitWarnings := func(what string) {
		processtest.Eventually(t, func() bool {
			text, prefix := string(must(os.ReadFile(log.Name()))), what+` failed; still trying" group=`
			return strings.Contains(text, prefix+"workers") && strings.Contains(text, prefix+"readers")
		})
	}

	jobs, records := make(chan string, 100), make(chan string, 100)
	worker := must(client.NewQueueConsumer("workers", pulsemq.QueueTopics("t")))
	go worker.Handle(s.ctx, func(_ context.Context, job *pulsemq.QueueMessage) error {
		jobs <- string(job.Value)
		return nil
	})
	group := must(client.NewGroupConsumer("readers", pulsemq.GroupTopics("t")))
	go func() {
		for record, err := range group.Records(s.ctx) {
			if err == nil {
				records <- string(record.Value)
				group.Ack(record)
			}
		}
	}()
	bothReceive := func(value string) {
		check(s.send(s.ops, "t", []byte(value)))
		for name, received := range map[string]chan string{"worker": jobs, "group": records} {
			for got := ""; got != value; { // an earlier message may be redelivered
				select {
				case got = <-received:
				case <-s.ctx.Done():
					t.Fatalf("the %s never got %q:\n%s", name, value, must(os.ReadFile(log.Name())))
				}
			}
		}
	}
	bothReceive("first")

	s.change(proto.AccessOpRevoke, "user:app", grant)
	awaitWarnings("consuming")
	s.change(proto.AccessOpGrant, "user:app", grant)
	bothReceive("after the grant")

	rotated := pulsemq.NewSecret()
	check(s.ops.Admin().RotateSecret(s.ctx, "app", rotated, time.Second))
	awaitWarnings("group membership")
	check(os.WriteFile(s.path("password"), []byte(rotated), 0o600))
	bothReceive("after the new password")
}
