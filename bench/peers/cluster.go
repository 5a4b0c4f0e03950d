package main

import (
	"context"
	"errors"
	"net"
	"sync"
)

// servers are the processes of one contestant: a broker, or the nodes of a cluster.
type servers []*server

// startServers starts nodes at the same time, since they wait for each other. arguments is told
// free addresses for each node, for its peers and its clients. Stop them, also after an error.
func startServers(ctx context.Context, program string, nodes int,
	arguments func(node int, peers, clients []string) []string) (servers, error) {
	addresses, err := freeAddresses(2 * nodes)
	if err != nil {
		return nil, err
	}
	all, failures := make(servers, nodes), make([]error, nodes)
	var starting sync.WaitGroup
	for i := range all {
		starting.Go(func() {
			all[i], failures[i] = startServer(ctx, program,
				arguments(i, addresses[:nodes], addresses[nodes:])...)
		})
	}
	starting.Wait()
	return all, errors.Join(failures...)
}

func freeAddresses(count int) (addresses []string, err error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // not before the others have theirs
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}

// addresses are those for clients.
func (all servers) addresses() (list []string) {
	for _, s := range all {
		list = append(list, s.address)
	}
	return list
}

func (all servers) stop() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.kill())
	}
	return err
}
