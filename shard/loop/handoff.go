package loop

import "github.com/pulsemq/pulsemq/ring/mail"

// inlineTurner is the kicker of a network thread that lets other threads run its turns while it
// sleeps.
type inlineTurner interface {
	mail.Kicker
	// TurnInline runs a turn on the calling thread, or returns false if the thread must be kicked.
	TurnInline() bool
}

// handoff passes one turn's output to the reactors and link threads. If the output is small, it
// holds their kicks back, so that finish can write to their sockets without waking them (ADR 9).
type handoff struct {
	count, bytes int
	held         [mail.SmallCount]inlineTurner
	heldCount    int
}

// add counts a response or packet.
func (h *handoff) add(bytes int) { h.count, h.bytes = h.count+1, h.bytes+bytes }

// kick wakes a thread whose input has been published, or leaves that to finish.
func (h *handoff) kick(k mail.Kicker) {
	if h.count > 0 && h.count <= mail.SmallCount && h.bytes <= mail.SmallBytes && h.heldCount < len(h.held) {
		if thread, ok := k.(inlineTurner); ok {
			h.held[h.heldCount] = thread
			h.heldCount++
			return
		}
	}
	k.Kick()
}

// finish runs the turns of the threads whose kicks were held back, and resets h. If the shard has
// more work, it wakes them instead, so that they work in parallel with it.
func (h *handoff) finish(shardIdle bool) {
	for _, thread := range h.held[:h.heldCount] {
		if !shardIdle || !thread.TurnInline() {
			thread.Kick()
		}
	}
	*h = handoff{}
}
