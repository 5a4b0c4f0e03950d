package peer

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A node that restarts from an old snapshot of its disk is expelled. The metadata has no start
// token for the node here, so its peer can detect this only from the token that it announced.
func TestPeersRememberAnAnnouncedToken(t *testing.T) {
	for name, c := range map[string]struct {
		renewals   uint64 // on the disk from which node 2 starts again
		recovering bool
		expelled   bool
	}{
		"a crash":                   {renewals: 5},
		"a crash before announcing": {renewals: 6},
		"a snapshot":                {renewals: 4, expelled: true},
		"corrupt metadata":          {recovering: true},
	} {
		var w routerNet
		view, token := viewOf("1", "a", "b"), core.StartToken{Start: 1, Value: 11, Renewals: 5}
		w.start(1, "a", view)
		first := w.start(2, "b", view)
		first.Peers.Self.Hello.History = &core.History{Tokens: []core.StartToken{{Start: 1, Value: 11}}}
		w.pass(5)
		announcement := mail.Message{Kind: mail.MessageToken, Body: token.Append(nil)}
		w.nodes[0].Message(w.nodes[0].controlConnection(2), &link.Message{
			Kind: link.MessageKind(mail.MessageToken), Body: announcement.AppendBody(nil)})
		w.nodes = w.nodes[:1]
		again := w.start(2, "b", view)
		token.Renewals = c.renewals
		again.Peers.Self.Hello.Recovering = c.recovering
		again.Peers.Self.Hello.History = &core.History{Tokens: []core.StartToken{token, {Start: 2, Value: 22}}}
		if w.pass(5); again.reported[mail.MessageExpelled] != c.expelled {
			t.Errorf("after %s, the node is expelled: %v, want %v", name, !c.expelled, c.expelled)
		}
	}
}
