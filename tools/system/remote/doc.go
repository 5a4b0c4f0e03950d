// Package remote tests tiered storage against a real S3 server. Run it with make remote.
package remote
