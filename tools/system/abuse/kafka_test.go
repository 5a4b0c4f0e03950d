package abuse

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafka sends requests to the port for clients of Kafka that are right up to their fields. These
// announce as many items as there is room for, or end early. The broker answers or closes the
// connection, whatever it makes of them.
func (b *broker) kafka(t *testing.T) {
	size := 250 << 10
	fills := [][]byte{{0}, {0xff}, {0, 3, 0, 0}, {0x80, 0x80, 8}, {0, 0, 0, 1}, {1}}
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata,
		kmsg.FindCoordinator, kmsg.ApiVersions, kmsg.CreateTopics, kmsg.DeleteTopics,
		kmsg.InitProducerID, kmsg.JoinGroup} {
		m := key.Request()
		for version := range m.MaxVersion() + 2 {
			m.SetVersion(version)
			for _, fill := range fills {
				p := binary.BigEndian.AppendUint32(nil, uint32(size))
				p = binary.BigEndian.AppendUint16(p, uint16(key))
				p = binary.BigEndian.AppendUint16(p, uint16(version))
				p = append(p, 0, 0, 0, 7, 0, 0) // correlation and an empty name
				if m.IsFlexible() {
					p = append(p, 0)
				}
				p = append(p, bytes.Repeat(fill, size/len(fill)+1)...)[:size+4]
				b.kafkaSays(t, p)
				b.kafkaSays(t, p[:40])
			}
		}
	}
}

// kafkaSays sends bytes and waits until the broker has closed the connection, or answered all.
func (b *broker) kafkaSays(t *testing.T, p []byte) {
	t.Helper()
	c, err := net.Dial("tcp", b.Kafka)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(responseWait))
	if _, err := c.Write(p); err != nil {
		return // closed before it had heard everything
	}
	_ = c.(*net.TCPConn).CloseWrite()
	if _, err := io.Copy(io.Discard, c); err != nil {
		if e, ok := err.(net.Error); ok && e.Timeout() {
			t.Fatalf("api %d, version %d: the connection stays open", p[5], p[7])
		}
	}
}
