package cluster

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Earlier releases cannot read newer quotas, so they must not be written before the upgrade is final.
func TestNewQuotasNeedTheirFeatureLevel(t *testing.T) {
	for _, test := range []struct {
		principal string
		quota     proto.AccessQuota
		want      core.Level
	}{{"cert:a", proto.AccessQuota{Connections: 1}, core.LevelCluster},
		{"cert:a", proto.AccessQuota{Groups: 1}, core.LevelSafeguards},
		{"cert:a", proto.AccessQuota{TransactionalIDs: 1}, core.LevelJobs},
		{"role:a", proto.AccessQuota{Connections: 1}, core.LevelProgress},
		{"group:a", proto.AccessQuota{}, core.LevelProgress},
		{access.Default, proto.AccessQuota{Connections: 1}, core.LevelSafeguards}} {
		command := &AccessAlter{access.Alteration{Changes: []proto.AccessChange{
			{Op: proto.AccessOpSetQuota, Principal: test.principal, Quota: &test.quota}}}}
		if got := levelOf(command); got != test.want {
			t.Errorf("%+v needs %v", test, got)
		}
	}
}

func TestAnACLDoesNotLowerTheLevelOfALaterChange(t *testing.T) {
	command := &AccessAlter{access.Alteration{Changes: []proto.AccessChange{
		{Op: proto.AccessOpAddACL}, {Op: proto.AccessOpSetFetchQuota, Principal: "group:a"}}}}
	if got := levelOf(command); got != core.LevelProgress {
		t.Errorf("got %v, want %v", got, core.LevelProgress)
	}
}

func TestManyInvalidSettingsProduceOneError(t *testing.T) {
	if _, errs := parseTopicSettings(nil, make([]string, settingsMax+1)); len(errs) != 1 {
		t.Errorf("got %d faults, want 1", len(errs))
	}
}
