// Package upgrade tests that this build opens the data directories and buckets of each earlier release,
// and that a rollback works. It builds those releases from the repository's history: make upgrade-check.
// make upgrade-cluster does the same with a cluster, under load and faults.
//
// The package also runs the earlier releases' own tests against this build: a sample in make upgrade-check,
// and all of them in make compatibility. If one fails, fix the product. Only a difference that
// docs/compatibility.md allows, or a race in the test itself, may be accepted. Add a paragraph to
// differences/VERSION.txt:
//
//	# The reason.
//	path/in/that/release
//	  LINE OLD TEXT => NEW TEXT
//
// In the new text, " ;; " starts another line, and "{newest level}" is this build's feature level.
package upgrade
