package nats

import "encoding/binary"

// MarkBytes is the size of the mark that starts every message: its producer and sequence number.
const MarkBytes = 12

func putMark(payload []byte, producer uint32, counter uint64) {
	binary.BigEndian.PutUint32(payload, producer)
	binary.BigEndian.PutUint64(payload[4:], counter)
}

func readMark(payload []byte) (producer uint32, counter uint64, ok bool) {
	if len(payload) < MarkBytes {
		return 0, 0, false
	}
	return binary.BigEndian.Uint32(payload), binary.BigEndian.Uint64(payload[4:]), true
}

// newPayload returns a message whose filler uses sixteen letters, like PulseMQ's load.
func newPayload(bytes int) []byte {
	payload := make([]byte, bytes)
	state := uint64(1)
	for i := range payload {
		state ^= state << 13
		state ^= state >> 7
		state ^= state << 17
		payload[i] = "pulsemqdrainbtgo"[state>>60]
	}
	return payload
}
