package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Mirrored is the Body of the ResponseProduce for a mirrored batch.
type Mirrored struct{}

// NotMirror returns the error for a mirrored batch that is sent to an ordinary topic. The reactor and
// the shard both check, because either may be the first to learn of a promotion.
func NotMirror(t *core.Topic) *proto.Error {
	return proto.CodeInvalidRequest.Errorf(
		"topic %s does not accept mirrored batches, because its mirror setting is false: it was promoted, or pulsectl mirror did not create it",
		t.Name)
}
