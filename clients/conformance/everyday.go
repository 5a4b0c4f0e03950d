package main

import (
	"fmt"
	"os"
	"regexp"

	"github.com/pulsemq/pulsemq/clients/conformance/everyday"
	"github.com/pulsemq/pulsemq/clients/conformance/kafkaadapter"
)

// referenceClient is the value of -sdk that runs the everyday applications with a Kafka client.
const referenceClient = "franz-go"

// runEveryday runs the sample of the everyday applications, all of them, or their benchmark.
func runEveryday(sdk string, command []string, mode, only string) error {
	if mode != "sample" && mode != "all" && mode != "benchmark" {
		return fmt.Errorf("-everyday is %q, but must be sample, all or benchmark", mode)
	}
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	reference := sdk == referenceClient
	if reference {
		sdk = "go" // its adapter needs no command either
	}
	return withAdapter(sdk, command, func(k *kit, tested adapter) error {
		if reference {
			tested = new(kafkaadapter.Adapter)
		}
		b, err := k.startBroker("memory.limit=2GiB", "kafka.port=0")
		if err != nil {
			return err
		}
		target := everyday.Target{Call: tested.Call, Broker: b.address(), Kafka: b.running.Load().Kafka, Reference: reference}
		if mode == "benchmark" {
			return everyday.Benchmark(target, pattern, os.Stdout)
		}
		return everyday.Run(target, mode == "sample", pattern, os.Stdout)
	})
}
