package port

// A shard estimates what each partition costs it by counting, because reading a clock for each request would be
// too slow. The unit is the time that it takes to handle one byte. Only the proportions matter.
const (
	// OperationWork is the cost of a request, a log entry or a read, without its bytes. Each takes about a
	// microsecond, as does checksumming and copying 4 KiB.
	OperationWork = 4 << 10
	// JobWork is the cost of leasing and settling one job of a batch.
	JobWork = OperationWork / 8
)

// CountWork adds to the work that the shard has done for the partition.
func (p *Partition) CountWork(work int64) {
	p.Work += work
	p.Shard.Work += work
}
