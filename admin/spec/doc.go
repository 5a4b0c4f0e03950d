// Package spec describes the wanted state of a cluster, and compares it with the actual state.
package spec
