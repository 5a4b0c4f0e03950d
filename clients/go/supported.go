package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// The oldest supported brokers have the release 0.oldestMinor, and have finalized oldestLevel.
const oldestMinor, oldestLevel = 9, 14

// ErrBrokerTooOld means that a broker's release or feature level is no longer supported.
var ErrBrokerTooOld = fmt.Errorf("pulsemq: the broker is too old: it must run release 0.%d or later, at feature level %d or higher",
	oldestMinor, oldestLevel)

// CheckSupported returns [ErrBrokerTooOld] if the cluster's release or feature level is too old for this client. It
// needs no permission, and sends no request to a broker that is newer than the oldest supported release.
//
// A standalone broker of that release reveals its level only to a user with the operate permission. For other users,
// the level must be high enough for [Admin.CanImport], and the broker rejects any request that needs a higher one.
func (a *Admin) CheckSupported(ctx context.Context) error {
	supported := false
	k := call{to: anyBroker(), within: a.client.config.requestTimeout, idempotent: true}
	err := a.client.do(ctx, k, func(live *conn.Conn, _ *cluster.Topic) (err error) {
		supported, err = isSupported(ctx, live)
		return err
	})
	if errors.Is(err, ErrNotAllowed) {
		supported, err = a.CanImport(ctx)
	}
	if err == nil && !supported {
		return ErrBrokerTooOld
	}
	return err
}

func isSupported(ctx context.Context, live *conn.Conn) (bool, error) {
	if migratesAtStartup(live.Hello.BrokerVersion) {
		return true, nil
	}
	isNewInOldest := func(r proto.CommandRange) bool { return r.Command == proto.CommandBalanceShards }
	if !slices.ContainsFunc(live.Hello.Commands, isNewInOldest) {
		return false, nil
	}
	metadata, err := conn.Call[proto.MetadataResponse](ctx, live, &proto.MetadataRequest{Selection: proto.TopicSelectionNames})
	if err != nil {
		return false, err
	}
	// Only a cluster reports its failure timeout, and only from oldestLevel on.
	if metadata.FailureTimeoutMs > 0 {
		return true, nil
	}
	described, err := conn.Call[proto.DescribeClusterResponse](ctx, live, &proto.DescribeClusterRequest{})
	if errors.Is(err, ErrNotAllowed) && len(metadata.Brokers) > 1 {
		return false, nil
	}
	return err == nil && described.Level >= oldestLevel, err
}

// migratesAtStartup reports whether a version is known to be of a release that never serves below oldestLevel.
func migratesAtStartup(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
	return err == nil && (major > 0 || minor > oldestMinor)
}
