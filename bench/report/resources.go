package report

// Resources is a broker's memory, network and disk use during a run, from its own metrics. It
// includes the work of any other clients.
type Resources struct {
	Resident        int64 `json:"resident_bytes"`         // at the end
	NetworkReceived int64 `json:"network_received_bytes"` // from clients
	NetworkSent     int64 `json:"network_sent_bytes"`
	DiskWritten     int64 `json:"disk_written_bytes"`
	DiskRead        int64 `json:"disk_read_bytes"`
	AtRisk          int64 `json:"at_risk_bytes"`         // accepted and not durable at the end
	ReplicationLag  int64 `json:"replication_lag_bytes"` // follower lag at the end
}

// ResourcesBetween compares the metrics before and after a run.
func ResourcesBetween(before, after map[string]float64) *Resources {
	increase := func(name string) int64 { return int64(max(after[name]-before[name], 0)) }
	return &Resources{
		Resident:        int64(after["process_resident_memory_bytes"]),
		NetworkReceived: increase("pulsemq_network_bytes_received_total"),
		NetworkSent:     increase("pulsemq_network_bytes_sent_total"),
		DiskWritten:     increase("pulsemq_disk_written_bytes_total"),
		DiskRead:        increase("pulsemq_disk_read_bytes_total"),
		AtRisk:          int64(after["pulsemq_at_risk_bytes"]),
		ReplicationLag:  int64(after["pulsemq_replication_lag_bytes"]),
	}
}
