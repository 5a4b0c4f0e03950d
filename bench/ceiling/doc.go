// Package ceiling measures the machine's limits for a workload, without a broker.
//
//	echo.go       a no-op server that acknowledges PRODUCE and stores nothing; it shows the limit
//	              set by loopback TCP and the load generator
//	disk.go       disk measurements and their results
//	disk_linux.go direct writes, with and without fdatasync, and direct reads
//
// A broker's result is reported relative to these baselines, measured in the same run.
package ceiling
