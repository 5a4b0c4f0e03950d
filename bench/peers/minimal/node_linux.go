package minimal

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"syscall"
	"time"
)

// These are the roles of the sockets that a node opens itself.
const roleListener, roleFollower = 's', 'f'

// A node is the leader for its own producers' messages, and a follower of the two other nodes.
type node struct {
	sockets
	journal                       journal
	followers, leaders, consumers []*conn
	waiting                       []pending // not yet committed, in order
	synced, committed             uint64    // counts of its own producers' messages

	events [512]syscall.EpollEvent
	buffer [64 << 10]byte
}

type pending struct {
	producer *conn
	message  [MessageBytes]byte
}

// Serve runs a node on the first of three loopback ports, with its journal in a new file. The process
// must exit when Serve returns, because nothing else stops the node.
func Serve(ctx context.Context, log io.Writer, file string, ports [3]string) error {
	failed := make(chan error, 1)
	go func() {
		n := &node{sockets: sockets{conns: make(map[int32]*conn)}}
		err := n.start(file, ports)
		if err == nil {
			fmt.Fprintln(log, Ready)
		}
		for err == nil {
			err = n.turn()
		}
		failed <- err
	}()
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}

func (n *node) start(file string, ports [3]string) (err error) {
	if n.poll, err = syscall.EpollCreate1(0); err != nil {
		return err
	}
	if _, err := n.open(ports[0], roleListener, listen); err != nil {
		return fmt.Errorf("listen on port %s: %w", ports[0], err)
	}
	for _, port := range ports[1:] {
		follower, err := n.open(port, roleFollower, syscall.Connect)
		for err == syscall.ECONNREFUSED { // that node is still starting
			time.Sleep(50 * time.Millisecond)
			follower, err = n.open(port, roleFollower, syscall.Connect)
		}
		if err != nil {
			return fmt.Errorf("connect to port %s: %w", port, err)
		}
		n.followers = append(n.followers, follower)
		n.queue(follower, roleLeader)
	}
	return n.journal.open(file)
}

// turn handles all ready sockets. It sends before it writes the journal, so that the nodes write in parallel.
func (n *node) turn() error {
	count, err := syscall.EpollWait(n.poll, n.events[:], -1)
	if err != nil && err != syscall.EINTR {
		return err
	}
	for _, event := range n.events[:max(count, 0)] {
		if err := n.read(n.conns[event.Fd]); err != nil {
			return err
		}
	}
	if n.commit(); len(n.journal.unsynced) == 0 {
		return nil
	}
	if err := n.journal.sync(); err != nil {
		return err
	}
	n.synced = n.committed + uint64(len(n.waiting))
	for _, leader := range n.leaders {
		if leader.acked < leader.received {
			leader.acked = leader.received
			n.queue(leader, binary.BigEndian.AppendUint64(n.buffer[:0], leader.acked)...)
		}
	}
	n.commit()
	return nil
}

func (n *node) read(c *conn) error {
	if c.role == roleListener {
		fd, _, err := syscall.Accept(c.fd)
		if err == nil {
			_, err = n.watch(fd, 0)
		}
		return err
	}
	size, _ := syscall.Read(c.fd, n.buffer[:])
	if size <= 0 { // the peer has disconnected
		return syscall.EpollCtl(n.poll, syscall.EPOLL_CTL_DEL, c.fd, nil)
	}
	c.in = append(c.in, n.buffer[:size]...)
	data := c.in
	if c.role == 0 {
		c.role, data = data[0], data[1:]
		n.register(c)
	}
	for ; c.role == roleFollower && len(data) >= ackBytes; data = data[ackBytes:] {
		c.acked = binary.BigEndian.Uint64(data)
	}
	for ; len(data) >= MessageBytes; data = data[MessageBytes:] {
		n.journal.unsynced = append(n.journal.unsynced, data[:MessageBytes]...)
		if c.received++; c.role == roleProducer {
			n.waiting = append(n.waiting, pending{c, [MessageBytes]byte(data)})
			for _, follower := range n.followers {
				n.queue(follower, data[:MessageBytes]...)
			}
		}
	}
	c.in = append(c.in[:0], data...)
	return nil
}

func (n *node) register(c *conn) {
	if c.role == roleLeader {
		n.leaders = append(n.leaders, c)
		return
	}
	if c.role == roleConsumer {
		n.consumers = append(n.consumers, c)
	}
	n.queue(c, c.role)
}

// commit acks and delivers the messages that this node and one other have on disk, and flushes all output.
func (n *node) commit() {
	count := min(n.synced, max(n.followers[0].acked, n.followers[1].acked)) - n.committed
	for i := range count {
		p := &n.waiting[i]
		n.queue(p.producer, p.message[:ackBytes]...)
		if len(n.consumers) > 0 {
			n.queue(n.consumers[(n.committed+i)%uint64(len(n.consumers))], p.message[:]...)
		}
	}
	n.committed, n.waiting = n.committed+count, append(n.waiting[:0], n.waiting[count:]...)
	n.flush()
}
