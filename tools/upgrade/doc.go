// Package upgrade has the test that takes a data folder from each earlier release to this one and
// back. It builds those from the repository's history: make upgrade-check.
package upgrade
