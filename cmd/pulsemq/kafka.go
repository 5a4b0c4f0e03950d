package main

import (
	"cmp"
	"errors"
	"strconv"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/kafka"
)

// kafkaListener returns the default listener for Kafka clients.
func (b *broker) kafkaListener() netio.Listener {
	return kafka.NewListener(b.config, func(node core.NodeID) bool {
		return b.members != nil && b.members.Unreachable(node)
	}, b.log)
}

// bindKafka binds the Kafka port and returns the details to advertise to other nodes, which are
// empty if the listener is off. A cluster node calls it before announcing itself.
func (b *broker) bindKafka() ([]core.Listener, error) {
	c := &b.config.Kafka
	if c.Port == core.KafkaOff {
		return nil, nil
	}
	listener := b.kafkaListener()
	port, err := listener.Bind(b.log)
	if b.config.Kafka.Optional && errors.Is(err, syscall.EADDRINUSE) {
		b.log.Warn("the Kafka listener is disabled because its port is in use: set kafka.port to another port, or to off",
			"port", c.Port)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b.kafka = append(b.kafka, listener)
	address, err := advertisedAddress(c.AdvertisedHost, strconv.Itoa(cmp.Or(c.AdvertisedPort, port)))
	return []core.Listener{{Name: core.ListenerKafka, Address: address}}, err
}
