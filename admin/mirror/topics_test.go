package mirror

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pulsemq/pulsemq/proto"
)

func TestADeniedTopicIsCheckedInEveryRound(t *testing.T) {
	for cause, want := range map[error]bool{
		proto.ErrNotAllowed:           true,
		proto.ErrUnauthenticated:      true,
		kerr.TopicAuthorizationFailed: true,
		kerr.SaslAuthenticationFailed: true,
		proto.ErrInvalidConfig:        false,
	} {
		m := New(nil, nil, Options{})
		m.topics["orders"] = &topic{name: "orders", state: StateStopped, problem: fmt.Errorf("describe: %w", cause)}
		if got := m.changed(sourceTopic{name: "orders"}); got != want {
			t.Errorf("after %v, the next round checks the topic: %v, want %v", cause, got, want)
		}
	}
}
