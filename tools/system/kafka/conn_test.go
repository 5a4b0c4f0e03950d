package kafka

import (
	"net"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// conn sends requests in the versions that they have, without a client's retries and routing.
type conn struct {
	t *testing.T
	net.Conn
}

func dial(t *testing.T, address string) conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return conn{t, c}
}

func (c conn) ask(m kmsg.Request) kmsg.Response {
	c.t.Helper()
	response, err := c.try(m)
	if err != nil {
		c.t.Fatalf("%T, version %d: %v", m, m.GetVersion(), err)
	}
	return response
}

func (c conn) try(m kmsg.Request) (kmsg.Response, error) {
	must(c.t, c.SetDeadline(time.Now().Add(responseWait)))
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, m, 1)
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	b, err := readFrame(c)
	if err != nil {
		return nil, err
	}
	if b = b[4:]; m.IsFlexible() && m.Key() != int16(kmsg.ApiVersions) {
		b = b[1:]
	}
	response := m.ResponseKind()
	return response, response.ReadFrom(b)
}

func (c conn) offered() []kmsg.ApiVersionsResponseApiKey {
	return c.ask(&kmsg.ApiVersionsRequest{}).(*kmsg.ApiVersionsResponse).ApiKeys
}

// freePort is for what has to be told its port beforehand.
func freePort(t *testing.T) string {
	address, err := process.FreeAddress()
	must(t, err)
	_, port, _ := net.SplitHostPort(address)
	return port
}
