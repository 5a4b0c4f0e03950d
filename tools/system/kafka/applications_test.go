package kafka

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A Flink job copies a topic, commits its offsets at checkpoints, and survives a broker crash.
func TestFlink(t *testing.T) {
	installed(t)
	b := startBroker(t)
	admin := newClient(t, b)
	createTopic(t, admin, "smoke", 2)
	createTopic(t, admin, "copy", 1)
	want := spread(t, b, "smoke", "a", "b")
	launch(t, java(t, "flink", "Flink", b.kafka)...)
	awaitCommitted(t, admin, "flink", "smoke", 2)
	b.restart()
	want = append(want, spread(t, b, "smoke", "c", "d")...)
	awaitCommitted(t, admin, "flink", "smoke", 4)
	if got := read(t, b, "copy", atStart, 4); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("the copy has %v, want %v", got, want)
	}
}

// Debezium copies a PostgreSQL table, and then streams its changes across a broker crash.
func TestDebezium(t *testing.T) {
	installed(t)
	port, sql := startPostgres(t)
	sql("create table orders (item text primary key); insert into orders values ('before')")
	b := startBroker(t, "topics.auto-create=true")
	startConnect(t, b, `{"name": "shop", "config": {
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname": "127.0.0.1", "database.port": "`+port+`", "database.user": "postgres",
		"database.dbname": "postgres", "plugin.name": "pgoutput", "topic.prefix": "shop"}}`)
	processtest.Eventually(t, func() bool {
		return strings.Contains(b.pulsectl("", "topic", "list"), "shop.public.orders")
	})
	read(t, b, "shop.public.orders", atStart, 1)
	b.restart()
	sql("insert into orders values ('after')")
	changes := read(t, b, "shop.public.orders", atStart, 2)
	if !strings.Contains(changes[0], "item=before") || !strings.Contains(changes[1], "item=after") {
		t.Errorf("the topic has %q, want the snapshot and then the insert", changes)
	}
}

// startPostgres returns the port of a new server, and a function that runs statements on it.
func startPostgres(t *testing.T) (port string, sql func(string)) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if len(found) == 0 {
		t.Fatal("cannot find initdb: install PostgreSQL")
	}
	data, err := os.MkdirTemp("", "postgres") // the postgres user cannot enter t.TempDir
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(data) })
	var as []string
	if os.Geteuid() == 0 { // PostgreSQL does not run as root
		run(t, "chown", "postgres", data)
		as = []string{"runuser", "-u", "postgres", "--"}
	}
	command := func(name string, arguments ...string) *exec.Cmd {
		line := slices.Concat(as, []string{filepath.Join(filepath.Dir(found[0]), name), "-D", data},
			arguments)
		return exec.Command(line[0], line[1:]...)
	}
	port = freePort(t)
	if output, err := command("initdb", "-U", "postgres", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, output)
	}
	must(t, command("pg_ctl", "start", "-o",
		"-h 127.0.0.1 -p "+port+" -k "+data+" -c wal_level=logical").Run())
	t.Cleanup(func() { must(t, command("pg_ctl", "stop", "-m", "immediate").Run()) })
	return port, func(statements string) {
		run(t, "psql", "-h", "127.0.0.1", "-p", port, "-U", "postgres", "-c", statements)
	}
}
