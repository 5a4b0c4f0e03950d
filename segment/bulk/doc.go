// Package bulk keeps large disk transfers from delaying small producers.
//
// A disk serves requests roughly in order, so a journal write waits for all the segment writes,
// cold reads and maintenance that were submitted before it. While small producers are active on a
// node, this package holds that bulk I/O in the broker and gives the disk only as much as it needs
// to stay busy. Journal writes never pass through here. Without small producers, nothing is held.
//
//	Device   one per node: whether small producers are active
//	Queue    one per shard: splits transfers and shares the window among classes of work
//	window   one per queue: how many bytes may be at the disk, adjusted to their latency
//	Files    for workers, which use blocking I/O
package bulk
