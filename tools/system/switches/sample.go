package main

// sampleSeeds is the number of seeds that CI runs. They all start at once, and the shorter histories of
// earlierFaults follow. More at a time would cost CPU, because even idle mirrors poll.
const sampleSeeds = 10

// earlierFaults are short histories that have found a fault. CI runs them too, because seeds change with the generator.
var earlierFaults = []string{
	// A consumer skipped the first messages of a quiet partition.
	"send:events:0 join:consumer:latest:events:standby-first switch:stop-old:mirror-later send-all",
	// It did so after a forced promotion.
	"send:events:0 join:consumer:latest:events:active-first send:events:1 stop:oldest start:oldest cancel send-all",
	// It did so after a failover, if its group had never been copied. The old site also kept its scheduled messages,
	// because the new one had none.
	"mirror-stop schedule join:sdk:latest:orders:standby-first join:classic:latest:events:active-first " +
		"join:share:latest:orders:active-first failover:keep-old:crashed send-all",
	// The old mirror advised deleting the promoted topic.
	"send-all failover:keep-old:crashed send-all send-all return",
	// The standby advised deleting the only copy.
	"send-all commit:orders:1:0 failover:stop-old:rebuilt",
	// The old mirror wrote to a demoted topic, which no mirror could then continue.
	"send:events:1 switch:keep-old:mirror-later switch:stop-old:mirror-later send-all",
	// A mirror moved a group that was reading at the standby.
	"cache:sdk:orders:mirror-up send-all cache:classic:events:mirror-down send-all cache:consumer:orders:mirror-up send-all",
	// New groups ran at both sites.
	"send-all commit:events:0:-1 mirror-stop join:worker:earliest:orders:standby-first join:sdk:earliest:events:active-first settle",
	// A negative commit was not copied.
	"send-all commit:orders:0:-2 switch:stop-old:mirror-now failover:stop-old:disks-lost",
	// A promotion replaced one in an empty partition.
	"commit:events:1:-1 cancel",
	// A group that had started over kept its old offsets at the standby.
	"reprocess:sdk:same-kind:orders:mirror-up reprocess:classic:delete-offset:events:mirror-down switch:stop-old:mirror-now",
	// It also kept its old kind.
	"reprocess:sdk:other-kind:orders:mirror-restart reprocess:worker:other-kind:events:mirror-up failover:stop-old:disks-lost",
	// A failback deleted the messages that the old site lacked.
	"diverge:trim switch:stop-old:mirror-now",
	// It also brought back the state of a dead letter that had never been copied.
	"diverge:dead-letter",
}

// sample returns the histories that CI runs. A seed's index is its number.
func sample() (all []history) {
	for seed := range sampleSeeds {
		all = append(all, generate(seed))
	}
	for _, text := range earlierFaults {
		all = append(all, must(parseHistory(text)))
	}
	return all
}
