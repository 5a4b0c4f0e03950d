// Package upgrade tests that this build opens the data directories and buckets of each earlier release,
// and that a rollback works. It builds those releases from the repository's history: make upgrade-check.
// make upgrade-cluster does the same with a cluster, under load and faults.
package upgrade
