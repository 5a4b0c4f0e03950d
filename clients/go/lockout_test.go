package pulsemq

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

var (
	rejectedAsInvalid  = &proto.Error{Code: ErrUnauthenticated, CredentialsInvalid: true}
	rejectedAsDisabled = &proto.Error{Code: ErrUnauthenticated, PrincipalDisabled: true}
	fixedPassword      = ClientUser("shop", "old")
	usualReconnects    = ClientReconnect(50*time.Millisecond, 2*time.Second) // other tests shorten the backoff
)

// rejectLogins closes the client's connections, and fails each new one with an error.
func (b *bubble) rejectLogins(rejection *proto.Error) {
	b.broker.SetMechanisms(proto.MechanismSCRAM)
	b.broker.SetFault(func(proto.Message) fakebroker.Fault { return fakebroker.Fault{Reject: rejection} })
	b.broker.Node(1).DropAll()
}

func (b *bubble) acceptLogins() {
	b.broker.SetMechanisms()
	b.broker.SetFault(b.respond)
}

// pollThrough polls like a loop that continues after every error that allows it. It returns the error that would end
// that loop, or nil if it gets a message or the time is up.
func pollThrough(poll func(context.Context) error, d time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	for {
		if err := poll(ctx); ctx.Err() != nil {
			return nil
		} else if !loopContinues(err) {
			return err
		}
	}
}

func eachConsumer(t *testing.T, login ClientOption, test func(*bubble, func(context.Context) error)) {
	for _, kind := range []string{"pull", "push", "group", "worker"} {
		t.Run(kind, func(t *testing.T) {
			inBubble(t, 1, func(b *bubble) { test(b, b.startPolling(kind)) }, login, usualReconnects)
		})
	}
}

func TestAnInvalidFixedPasswordEndsEveryConsumer(t *testing.T) {
	eachConsumer(t, fixedPassword, func(b *bubble, poll func(context.Context) error) {
		b.rejectLogins(rejectedAsInvalid)
		b.must(pollThrough(poll, 29*time.Second))
		for range 2 {
			if err := pollThrough(poll, 15*time.Second); !errors.Is(err, ErrUnauthenticated) {
				b.Fatalf("got %v, want the rejection from every poll", err)
			}
		}
		b.wantLoggedOnce("a consumer has stopped")
	})
}

func TestOtherRejectionsStayTemporary(t *testing.T) {
	for name, c := range map[string]struct {
		login     ClientOption
		rejection *proto.Error
	}{
		"a disabled user":       {fixedPassword, rejectedAsDisabled},
		"an older broker":       {fixedPassword, &proto.Error{Code: ErrUnauthenticated}},
		"an unavailable issuer": {fixedPassword, &proto.Error{Code: ErrOverloaded}},
		"a password function":   {ClientUserFunc("shop", func(context.Context) (string, error) { return "old", nil }), rejectedAsInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			eachConsumer(t, c.login, func(b *bubble, poll func(context.Context) error) {
				b.rejectLogins(c.rejection)
				b.must(pollThrough(poll, 2*time.Minute))
				b.acceptLogins()
				b.send(0, 1, 10)
				b.must(poll(within(b)))
			})
		})
	}
}

func TestTheGracePeriodOfAPasswordStartsOver(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		poll := b.startPolling("group")
		for _, interlude := range []func(){b.acceptLogins, func() { b.rejectLogins(rejectedAsDisabled) }, b.acceptLogins} {
			b.rejectLogins(rejectedAsInvalid)
			b.must(pollThrough(poll, 20*time.Second))
			interlude()
			b.must(pollThrough(poll, 10*time.Second))
		}
	}, fixedPassword, usualReconnects)
}

func TestADisabledUserIsNotCalledAWrongPassword(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.rejectLogins(rejectedAsDisabled)
		synctest.Wait()
		if _, err := b.client.Admin().ListTopics(within(b)); err == nil || !strings.Contains(err.Error(), "is disabled") {
			b.Errorf("got %v, want an error that says so", err)
		}
	}, fixedPassword)
}

func TestARejectedPasswordIsNotLoggedAsAnUnreachableBroker(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.group()
		b.rejectLogins(rejectedAsInvalid)
		time.Sleep(20 * time.Second)
		b.wantLoggedOnce("a broker has rejected the credentials")
	}, fixedPassword, usualReconnects)
}
