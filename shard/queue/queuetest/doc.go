// Package queuetest has the helpers that the tests of packages queue and archive share. They work on the nodes and
// workers of package shardtest.
package queuetest
