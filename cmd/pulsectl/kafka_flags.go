package main

import "github.com/spf13/pflag"

// kafkaFlags are names of Kafka's tools that mean what a flag of ours does. --bootstrap-server is
// not among them: it would come with Kafka's port.
var kafkaFlags = map[string]string{"replication-factor": "replicas", "max-messages": "count"}

func withKafkaFlags(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if ours, ok := kafkaFlags[name]; ok {
		name = ours
	}
	return pflag.NormalizedName(name)
}
