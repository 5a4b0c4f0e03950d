package security

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// An SDK's transaction needs no grant. Others need one to see or abort it, and can never commit it.
func TestTransactionBelongsToItsPrincipal(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	s.user("app", "produce on topic:t")
	stranger := s.user("stranger", "produce on topic:t")
	s.user("viewer", "see on transaction:*")
	s.user("manager", "manage on transaction:*")
	as := func(user string) *pulsemq.Client { return s.client(pulsemq.ClientUser(user, secret)) }
	list := func(user string) (all []pulsemq.Transaction) {
		for found, err := range as(user).Admin().ListTransactions(s.ctx, true) {
			all = append(all, must(found, err))
		}
		return all
	}
	initialize := &proto.InitTransactionRequest{Name: "name"}
	if text, code := s.ask(s.user("observer", "operate on cluster"), initialize); code != proto.CodeNotAllowed {
		t.Errorf("a user who can neither produce nor consume asked for a transactional ID: %v %s", code, text)
	}
	if text, code := s.ask(s.user("worker", "consume on topic:t"), initialize); denied(code) {
		t.Errorf("a worker asked for a transactional ID: %v %s", code, text)
	}
	err := as("app").Transact(s.ctx, func(tx *pulsemq.Tx) error {
		for range 2 { // the second message makes the SDK write the first
			check(tx.Send(&pulsemq.Message{Topic: "t", Value: make([]byte, 200_000)}))
		}
		open := list("app")[0]
		name, own := strings.CutPrefix(open.ID, "~user:app/")
		if !own || len(list("stranger")) != 0 || len(list("viewer")) != 1 {
			t.Errorf("only its owner and the viewer should see transaction %q", open.ID)
		}
		if found := must(as("viewer").Admin().DescribeTransaction(s.ctx, open.ID)); len(found.Partitions) > 0 {
			t.Errorf("the viewer may not see topic t, but got %+v", found.Partitions)
		}
		if text, code := s.ask(stranger, &proto.EndTransactionRequest{Commit: true,
			Transaction: proto.TransactionRef{Name: name, ProducerID: open.ProducerID,
				ProducerEpoch: open.ProducerEpoch}}); code != proto.CodeUnknownTransaction {
			t.Errorf("a stranger's commit: %v %s", code, text)
		}
		_, described := as("stranger").Admin().DescribeTransaction(s.ctx, open.ID)
		for _, err := range []error{described, as("viewer").Admin().AbortTransaction(s.ctx, open)} {
			if !errors.Is(err, pulsemq.ErrNotAllowed) {
				t.Errorf("got %v, want NOT_ALLOWED", err)
			}
		}
		check(as("manager").Admin().AbortTransaction(s.ctx, open))
		audited := func(line string) bool {
			return strings.Contains(line, "user:manager") && strings.Contains(line, "transaction:"+open.ID)
		}
		processtest.Eventually(t, func() bool { return slices.ContainsFunc(strings.Split(s.audit(), "\n"), audited) })
		return nil
	}, pulsemq.TxTimeout(10*time.Minute))
	if !errors.Is(err, pulsemq.ErrTransactionAborted) {
		t.Errorf("after an operator's abort, Transact returned %v", err)
	}
}
