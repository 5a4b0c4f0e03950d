package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
)

// network is hosts on one bridge, each in a network namespace of its own. Host 0 has the bridge and
// the clients, so that nothing of the machine's own network is used or changed.
type network struct {
	name  string
	hosts int // that were made
	cuts  [][2]int
}

var networks atomic.Int32

// newNetwork makes the hosts 0 to nodes. Remove it, also after an error.
func newNetwork(nodes int) (*network, error) {
	n := &network{name: fmt.Sprintf("pulsemq-chaos-%d-%d", os.Getpid(), networks.Add(1))}
	for host := range nodes + 1 {
		if err := ip("netns add %s", n.space(host)); err != nil {
			return n, err
		}
		n.hosts++
		var err error
		if host == 0 {
			err = n.on(0, "link add lan address 02:00:00:00:00:10 type bridge")
		} else {
			err = n.on(0, "link add port%d up master lan type veth peer name lan netns %s", host,
				n.space(host))
		}
		if err = errors.Join(err, n.on(host, "address add %s/24 dev lan", n.address(host)),
			n.on(host, "link set lan up"), n.on(host, "link set lo up")); err != nil {
			return n, err
		}
	}
	return n, nil
}

// lackNetwork says why no network can be made here.
func lackNetwork(*env) error {
	n, err := newNetwork(1)
	if n.remove(); err != nil {
		return fmt.Errorf("network namespaces need Linux, root and iproute2: %w", err)
	}
	return nil
}

func (n *network) remove() {
	for host := range n.hosts {
		_ = ip("netns del %s", n.space(host)) // nothing more can be done about it
	}
}

func (n *network) space(host int) string { return fmt.Sprintf("%s-%d", n.name, host) }

// address is from a range that RFC 5737 keeps out of real networks.
func (n *network) address(host int) string { return fmt.Sprint("192.0.2.", 10+host) }

// cut loses every packet from one host to another without a word to either: they go to a hardware
// address that nobody has.
func (n *network) cut(from, to int) error {
	n.cuts = append(n.cuts, [2]int{from, to})
	return n.on(from, "neighbour replace %s lladdr 02:00:00:00:00:ff nud permanent dev lan",
		n.address(to))
}

// heal ends all cuts.
func (n *network) heal() (err error) {
	for _, c := range n.cuts {
		err = errors.Join(err, n.on(c[0], "neighbour del %s dev lan", n.address(c[1])))
	}
	n.cuts = nil
	return err
}

// dial connects from the clients' host.
func (n *network) dial(ctx context.Context, kind, address string) (net.Conn, error) {
	return dialInside(ctx, n.space(0), kind, address)
}

func (n *network) on(host int, format string, args ...any) error {
	return ip("-netns %s %s", n.space(host), fmt.Sprintf(format, args...))
}

func ip(format string, args ...any) error {
	line := fmt.Sprintf(format, args...)
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", line, err, out)
	}
	return nil
}
