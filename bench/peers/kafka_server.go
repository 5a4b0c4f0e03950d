package main

import (
	"context"
	"net"
	"path/filepath"
)

// startKafka starts one Apache Kafka node with additional KEY=VALUE settings. clients is the
// directory populated by tools/kafka/install. The working directory must be the repository's root.
func startKafka(ctx context.Context, clients, dir string, settings ...string) (*server, error) {
	ports, err := freePorts(2)
	if err != nil {
		return nil, err
	}
	s, err := startServer(ctx, "tools/kafka/run-kafka",
		append([]string{clients, dir, ports[0], ports[1]}, settings...)...)
	if err == nil {
		s.address = "127.0.0.1:" + ports[0]
	}
	return s, err
}

// startForKafka starts PulseMQ, and uses its Kafka port as the server's address.
func startForKafka(ctx context.Context, programs, dir string, more ...string) (*server, error) {
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	s, err := startServer(ctx, filepath.Join(programs, "pulsemq"),
		append([]string{"--data-dir", dir, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
			"--set", "kafka.port=" + ports[0]}, more...)...)
	if err == nil {
		s.address, s.native = "127.0.0.1:"+ports[0], s.address
	}
	return s, err
}

func freePorts(count int) (ports []string, err error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		ports = append(ports, port)
	}
	return ports, nil
}
