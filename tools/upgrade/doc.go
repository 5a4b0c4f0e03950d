// Package upgrade tests that this build opens the data directories and buckets of each earlier release,
// and that a rollback works. It builds those releases from the repository's history: make upgrade-check.
package upgrade
