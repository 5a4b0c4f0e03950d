package everyday

import "github.com/pulsemq/pulsemq/clients/conformance/line"

// seen returns the counts of the client's fetches and pushes.
func (t *trial) seen() line.Fields {
	if t.Reference {
		return t.call(client, "seen", nil)
	}
	seen, err := t.proxy.Seen("FETCH")
	t.must("read the proxy's counts", err)
	return seen
}

// downloaded returns the number of messages that the broker has sent to the client, including repeats.
func (t *trial) downloaded() int { return t.seen().Int("records") - t.downloadedBase }

// quietRoundTrips is the number of round trips without a download after which prefetching has stopped. A
// partition needs up to three to leave its subscription, fetch, and subscribe again.
const quietRoundTrips = 3

// settle stands in for the time that an application spends on its work: it lets the consumer prefetch all it wants.
// It counts round trips, which take longer on a slow machine, as prefetching does.
func (t *trial) settle() {
	for quiet := 0; quiet < quietRoundTrips; {
		before := t.downloaded()
		t.roundTrip()
		quiet++
		if t.downloaded() != before {
			quiet = 0
		}
		if t.downloaded() > 10*(t.delivered+t.unread.count()) {
			t.fatal("the consumer keeps downloading while the application is busy")
		}
	}
}

// roundTrip waits until the broker has answered the client's fetches, and the client has read what it was sent.
func (t *trial) roundTrip() {
	t.readableEnds() // gives the broker a turn to push
	if t.Reference {
		return
	}
	before := t.seen()
	t.proxy.Ping()
	if !eventually(func() bool {
		now := t.seen()
		pinged := min(before.Int("connections"), now.Int("connections"))
		return now.Int("pongs") >= before.Int("pongs")+pinged && now.Int("fetching") == 0
	}) {
		t.fatal("a PING or a FETCH got no response: %v", t.seen())
	}
}
