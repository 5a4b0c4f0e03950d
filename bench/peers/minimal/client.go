package minimal

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
)

// A Client is a producer's or a consumer's connection to one node.
type Client struct{ conn net.Conn }

// DialProducer connects a client that can Send.
func DialProducer(ctx context.Context, address string) (Client, error) {
	return dial(ctx, address, roleProducer)
}

// DialConsumer connects a client that can Receive. It gets a share of the messages that are sent to its node.
func DialConsumer(ctx context.Context, address string) (Client, error) {
	return dial(ctx, address, roleConsumer)
}

// dial returns a client that is closed when ctx is done, which also interrupts its calls.
func dial(ctx context.Context, address string, role byte) (Client, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return Client{}, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c := Client{conn}
	return c, c.exchange([]byte{role}, 1)
}

// Send sends a message of MessageBytes and waits for an ack. Concurrent calls may get each other's acks.
// If ctx ends first, Send closes the client.
func (c Client) Send(ctx context.Context, message []byte) error {
	defer context.AfterFunc(ctx, func() { _ = c.conn.Close() })()
	err := c.exchange(message, ackBytes)
	return cmp.Or(context.Cause(ctx), err)
}

func (c Client) exchange(request []byte, responseBytes int) error {
	_, err := c.conn.Write(request)
	if err == nil {
		_, err = io.ReadFull(c.conn, make([]byte, responseBytes))
	}
	return err
}

// Receive passes each message to handle until ctx is done, and then closes the client.
func (c Client) Receive(ctx context.Context, handle func(message []byte)) error {
	defer context.AfterFunc(ctx, func() { _ = c.conn.Close() })()
	reader, message := bufio.NewReader(c.conn), make([]byte, MessageBytes)
	for {
		if _, err := io.ReadFull(reader, message); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		handle(message)
	}
}
