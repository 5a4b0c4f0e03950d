package report

import "fmt"

// Thread is a shard or a reactor.
type Thread struct {
	Name    string          `json:"name"`
	Busy    float64         `json:"busy" doc:"The fraction of time that the thread was busy, from 0 to 1."`
	Busiest []PartitionLoad `json:"busiest_partitions,omitempty" doc:"Up to five partitions of a shard, busiest first. Partitions that use less than 1% of its time are left out."`
}

// Shard returns the thread's number if it is a shard.
func (t Thread) Shard() (number int, isShard bool) {
	_, err := fmt.Sscanf(t.Name, "shard %d", &number)
	return number, err == nil
}

// PartitionLoad is the work that a shard does for its replica of a partition.
type PartitionLoad struct {
	Topic     string  `json:"topic"`
	Partition uint32  `json:"partition"`
	Follower  bool    `json:"follower,omitempty" doc:"True if this node doesn't lead the partition."`
	Load      float64 `json:"load" doc:"The fraction of the shard's time that the partition used, from 0 to 1."`
}

// Name returns text such as "orders/3" or "orders/3 (follower)".
func (p PartitionLoad) Name() string {
	role := ""
	if p.Follower {
		role = " (follower)"
	}
	return fmt.Sprintf("%s/%d%s", p.Topic, p.Partition, role)
}
