package pulsemq

import (
	"errors"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAnOlderBrokerSaysThatACLsNeedAnUpgrade(t *testing.T) {
	c := fake(t, 1)
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		switch request.(type) {
		case *proto.AlterAccessRequest:
			f.Reject = ErrInvalidName.Errorf("invalid principal")
		case *proto.ImportScheduledRequest:
			f.Reject = ErrUnknownCommand.Errorf("unknown command")
		}
		return f
	})
	admin := connect(t, c).Admin()
	if err := admin.CreateACLs(within(t), ACL{}); !errors.Is(err, ErrUnsupportedVersion) ||
		!strings.Contains(err.Error(), "ACLs need an upgraded cluster") {
		t.Errorf("got %v, want UNSUPPORTED_VERSION with advice", err)
	}
	if err := admin.AlterAccess(within(t), AccessChange{Op: proto.AccessOpCreate}); !errors.Is(err, ErrInvalidName) {
		t.Errorf("a change without an ACL got %v, want INVALID_NAME", err)
	}
}
