package main

import "github.com/spf13/pflag"

// kafkaFlags maps flag names from Kafka's tools to our equivalents. --bootstrap-server is left out,
// because users would pass it the Kafka port.
var kafkaFlags = map[string]string{"replication-factor": "replicas", "max-messages": "count"}

func withKafkaFlags(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if ours, ok := kafkaFlags[name]; ok {
		name = ours
	}
	return pflag.NormalizedName(name)
}
