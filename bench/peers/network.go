package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// outerNetwork is the environment variable in which rerunInPrivateNetwork names the namespace that it has left.
const outerNetwork = "PEERS_OUTER_NETWORK"

func networkNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/net")
	return name
}

// inPrivateNetwork reports whether rerunInPrivateNetwork has started this process.
func inPrivateNetwork() bool {
	outer := os.Getenv(outerNetwork)
	return strings.HasPrefix(outer, "net:") && outer != networkNamespace()
}

// checkNetworkTools fails unless a user can create networks on this machine.
func checkNetworkTools(user int) error {
	if runtime.GOOS != "linux" || user != 0 {
		return errors.New("this suite creates network namespaces, so it must run as root on Linux")
	}
	for _, program := range []string{"unshare", "nsenter", "ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; install util-linux, iproute2 and nftables", err)
		}
	}
	return nil
}

// rerunInPrivateNetwork runs this process's command line in a new network namespace, which leaves the
// machine's own network untouched. The new process prints and saves the report.
func rerunInPrivateNetwork(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	child := exec.CommandContext(ctx, "unshare", slices.Concat([]string{"--net", program}, os.Args[1:])...)
	child.Env = append(os.Environ(), outerNetwork+"="+networkNamespace())
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that Ctrl-C reaches it only once
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
	if err := child.Run(); err != nil {
		return fmt.Errorf("run in a new network namespace: %w", err)
	}
	return nil
}

// A network is a bridge with a host for each node. A host is a network namespace, which lasts until the
// fixture ends. Clients are connected directly to the bridge.
type network struct {
	subnet  int
	holders [clusterNodes]int // the process that keeps each host's namespace alive
}

// newNetwork must run in a private network. Networks that exist at the same time need different subnets.
func newNetwork(ctx context.Context, f *fixture, subnet int) (*network, error) {
	n := &network{subnet: subnet}
	if err := runScript(nil, "ip link set lo up; ip link add %[1]s type bridge; ip address add 10.77.%[2]d.100/24 dev %[1]s; "+
		"ip link set %[1]s up", n.bridge(), subnet); err != nil {
		return nil, err
	}
	f.stops = append(f.stops, func() error { return runScript(nil, "ip link delete %s", n.bridge()) })
	for node := range clusterNodes {
		holder, err := f.launch("unshare", "--net", "sh", "-c", "echo created >&2; exec sleep infinity")
		if err == nil {
			err = awaitLog(ctx, holder, "created")
		}
		if err != nil {
			return nil, err
		}
		n.holders[node] = holder.PID()
		if err := runScript(nil, "ip link add %[1]s type veth peer name eth0 netns %[2]d; ip link set %[1]s master %[3]s up",
			n.port(node), holder.PID(), n.bridge()); err != nil {
			return nil, err
		}
		if err := runScript(n.on(node), "ip link set lo up; ip address add %s/24 dev eth0; ip link set eth0 up", n.host(node)); err != nil {
			return nil, err
		}
	}
	return n, nil
}

func (n *network) bridge() string { return fmt.Sprint("bridge", n.subnet) }

// port names the bridge's end of a host's link.
func (n *network) port(node int) string { return fmt.Sprint("port", n.holders[node]) }

func (n *network) host(node int) string { return fmt.Sprintf("10.77.%d.%d", n.subnet, node+1) }

// addresses returns the same port on every host.
func (n *network) addresses(port int) (addresses []string) {
	for node := range clusterNodes {
		addresses = append(addresses, fmt.Sprint(n.host(node), ":", port))
	}
	return addresses
}

// on returns the words that run a command on a node's host.
func (n *network) on(node int) []string {
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.holders[node])}
}

// unplug drops all packets to and from a host. Nobody gets an error or sees a link go down.
func (n *network) unplug(node int) error {
	return runScript(nil, "ip link set %s nomaster", n.port(node))
}

func (n *network) plugIn(node int) error {
	return runScript(nil, "ip link set %s master %s", n.port(node), n.bridge())
}

// isolate drops the packets between a host and the other two. Clients still reach all three. The receiver
// drops each packet, because a sender would notice.
func (n *network) isolate(node int) error {
	const script = "nft 'add table ip cut; add chain ip cut input { type filter hook input priority 0; }; " +
		"add rule ip cut input ip saddr { %s } drop'"
	first, second := (node+1)%clusterNodes, (node+2)%clusterNodes
	return errors.Join(runScript(n.on(node), script, n.host(first)+", "+n.host(second)),
		runScript(n.on(first), script, n.host(node)), runScript(n.on(second), script, n.host(node)))
}

// rejoin undoes isolate.
func (n *network) rejoin() (err error) {
	for node := range clusterNodes {
		err = errors.Join(err, runScript(n.on(node), "nft delete table ip cut"))
	}
	return err
}

// runScript formats and runs shell commands, after the words of a wrapper such as network.on.
func runScript(wrapper []string, format string, arguments ...any) error {
	script := fmt.Sprintf(format, arguments...)
	words := slices.Concat(wrapper, []string{"sh", "-ec", script})
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}
