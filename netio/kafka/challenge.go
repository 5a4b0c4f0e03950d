package kafka

import (
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// Older clients use one producer epoch for many transactions. If such a client gives up on a
// connection and continues on another, a request that is still traveling on the first one could end
// the wrong transaction. So when a transactional ID moves to another connection, its coordinator
// challenges the request: it returns a retriable error and a token. The session keeps the token and
// attaches it to the retry. The client never sees it, and never retries on an abandoned connection.

const (
	// tokensMax limits the tokens of a connection. A producer needs at most two. When the limit is
	// reached, new tokens are dropped, so that a client with more IDs still makes progress with some.
	tokensMax = 32
	// tokenKeepTime is how long a token is safe from being dropped for a new one.
	tokenKeepTime = int64(5 * time.Second)
)

// challenges is what a session tells transaction coordinators about its connection.
type challenges struct {
	connection uint64 // chosen on first use
	greeted    int64  // see mail.Origin
	opened     int64  // see mail.Origin
	named      bool   // the client has named its library in ApiVersions
	tokens     map[binding]heldToken
}

// binding is what a coordinator ties to a connection. TxnOffsetCommit has its own, because it goes
// to the group's coordinator.
type binding struct {
	id      string
	offsets bool
}

type heldToken struct {
	mail.ChallengeToken
	from uint32 // the number of the first exchange that can be a retry
	at   int64  // Reactor.Uptime
}

// greet notes that a connection's opening ApiVersions is being answered. A client waits for that
// response before it sends anything else, so its requests are newer than this moment. The first
// request may have been an ApiVersions with an unsupported version.
func (s *session) greet() {
	if s.challenges.greeted == 0 && s.first <= 1 && s.exchanges.Len() == 1 && !s.in.midRequest() {
		s.challenges.greeted = s.reactor.Now()
	}
}

// origin describes the connection of the request that is being served.
func (s *session) origin(b binding) mail.Origin {
	c := &s.challenges
	for c.connection == 0 {
		c.connection = rand.Uint64() // a counter would repeat after a restart
	}
	o := mail.Origin{Node: s.reactor.settings.NodeID, Connection: c.connection, Greeted: c.greeted}
	if s.mayNotRetry((*s.exchanges.Front()).header) {
		o.Opened = c.opened
	}
	// A request that was already queued at the time of the challenge is not a retry.
	if t := c.tokens[b]; numberAfter(t.from, s.first) <= numberMask/2 {
		o.Token = t.ChallengeToken
	}
	return o
}

// mayNotRetry reports whether a request may come from kafkajs, which retries neither of these requests.
// It sends version 1 of both, and doesn't name itself.
func (s *session) mayNotRetry(h header) bool {
	return (h.api == apiEndTxn || h.api == apiAddOffsetsToTxn) && h.version == 1 && !s.challenges.named
}

// keepToken stores the token of a challenge, or forgets the old one if token is zero.
func (s *session) keepToken(b binding, token mail.ChallengeToken) {
	c, now := &s.challenges, s.reactor.Uptime()
	if c.tokens[b].ChallengeToken == token {
		return // the earlier challenge counts, or overlapping retries could be challenged forever
	}
	if delete(c.tokens, b); token == (mail.ChallengeToken{}) {
		return
	}
	if c.tokens == nil {
		c.tokens = make(map[binding]heldToken)
	}
	maps.DeleteFunc(c.tokens, func(_ binding, t heldToken) bool {
		return len(c.tokens) == tokensMax && now-t.at >= tokenKeepTime
	})
	queued := uint32(s.exchanges.Len())
	if s.in.midRequest() && s.in.exchange == nil {
		queued++
	}
	if len(c.tokens) < tokensMax {
		b.id = strings.Clone(b.id) // it may alias a large request
		c.tokens[b] = heldToken{token, (s.first + queued) & numberMask, now}
	}
}
