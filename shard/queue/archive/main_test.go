package archive_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }
