package main

import "testing"

// kept are the seeds that have found a bug. What a seed does changes with the code, so each bug also
// has a test next to the code that it was in.
var kept = []struct {
	options
	seed  uint64
	found string
}{
	{on(1, "", ""), 6, "a FETCH that a shutdown had refused was answered once more"},
	{on(1, "", ""), 529, "an EIO while the number of shards changed cost the journal what could not be read"},
	{on(1, "", ""), 101010, "recycling freed the journal's frames of a partition that a start could not open"},
	{on(1, "", ""), 200357, "the same, with the first records of a log"},
	{on(1, "", ""), 101681, "the ledger took for durable what a kill had lost before"},
	{on(1, "", ""), 300096, "a producer that came after the last fault never stopped"},
	{on(1, "", ""), 1005409, "a fetch that read while the durability was raised showed what had not reached it"},
	{on(1, "", ""), 1104466, "what a group had committed stood above the high watermark, which a raised durability had taken back"},
	{on(1, "", ""), 907151, "the header of an empty segment, which a killed process had not synced, was built on, and a power cut took it"},
	{on(1, "", ""), 903014, "a client that had not read for a while took an old answer for news of the next life"},
	{on(1, "", ""), 804659, "the ledger took for durable in an epoch what a power cut had lost"},
	{on(1, "", ""), 800193, "a batch without a producer id, sent before its connection was reset, was overtaken by one of the next connection"},
	{on(1, "", ""), 900290, "what a weaker topic had written and not synced kept older records for ever"},
	{on(1, "queues", ""), 70480, "a FETCH of which a chunk was sent went on in a log that was cut since"},
	{on(3, "", ""), 1988, "damage that only the leader has, uncommitted"},
	{on(3, "", ""), 4990, "a copy with a gap for a follower that has it"},
	{on(3, "", ""), 43564, "an election after a start that met damage"},
	{on(3, "", ""), 80003, "a replica that no start can open"},
	{on(5, "", ""), 126203, "a suspect is offered a copy behind entries"},
	{on(3, "", ""), 122827, "a stop while a heartbeat waits for its topic"},
	{on(5, "", ""), 5421, "a heartbeat at a deposed coordinator"},
	{on(3, "", ""), 7096, "durability is lowered under a follower's reader"},
	{on(3, "", ""), 124682, "a lost drain is carried out behind its undrain"},
	{on(5, "", ""), 123968, "a consumer that is far behind and slow"},
	{on(3, "", ""), 5187, "a full disk blocks a follower's cache"},
	{on(3, "", ""), 935, "a stop before a lease is committed"},
	{on(3, "", ""), 1094, "a slow clock after a blackout, with one node cut off"},
	{on(3, "", ""), 4955, "a disk fault while the metadata log is corrupted"},
	{on(3, "kafka", ""), 301, "Kafka clients with full disks"},
	{on(3, "", ""), 3805, "a batch that the third replica had no room for, and a replaced node"},
	{on(3, "", ""), 3894, "a start after a kill that follows a quarantine"},
	{on(3, "", ""), 4422, "a follower loses the end of its log in a failed write, while a fetch waits there"},
	{on(3, "", ""), 103530, "the lasting fault began while a node with recovered metadata was still starting"},
	{on(3, "", ""), 106986, "dead letters need a buffer while the free memory is all in blocks for other sizes"},
	{withPressure(on(3, "any", "")), 9200053, "a node that starts with a wrong date applies a topic's TTL late"},
	{withPressure(on(3, "any", "")), 9200433, "the same, after three such starts"},
	{withPressure(on(3, "any", "")), 9200259, "nodes were abandoned while another workload's job was being dead-lettered"},
	{withPressure(on(1, "any", "")), 9101406, "the checker attributed a delay from before a restart to a later nack"},
	{withPressure(on(3, "any", "")), 9201420, "an old restore point arrives just after the bucket was emptied, and is deleted"},
	{withPressure(on(1, "any", "")), 9400038, "a failed write erases batches that a worker is still reading"},
	{withPressure(on(1, "any", "")), 9401270, "a list of a group's offsets omits a partition that could not be opened"},
	{withPressure(on(1, "any", "")), 9400149, "an exhausted pool stops a rebalance"},
	{on(3, "", ""), 9303114, "the workers' queue was full each time that the controller wanted to plan moves"},
}

func TestRegressionSeeds(t *testing.T) {
	for _, k := range kept[:runs(1, len(kept))] {
		if o := simulate(k.seed, k.options); o.failed != nil {
			t.Errorf("%s: %s", k.found, o.failure(k.options))
		}
	}
}
