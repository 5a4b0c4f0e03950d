package main

import (
	"context"
	"errors"
	"sync"

	"github.com/pulsemq/pulsemq/tools/process"
)

// servers are the processes of one contestant: a broker, or the nodes of a cluster.
type servers []*server

// startServers starts the nodes concurrently, because they wait for each other. It passes arguments
// each node's free peer and client addresses. The caller must stop the servers, even after an
// error.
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
		address, err := process.FreeAddress()
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// addresses returns the client addresses.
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
