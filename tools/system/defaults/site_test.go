package defaults

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the SDK warns about each read that is denied
	m.Run()
}

// The users who act in a scene.
const (
	admin   = "ops"
	manager = "manager" // may manage everything except access, but may consume only topics named scratch-*
	denied  = "denied"  // may consume and join everything, but each scene denies it the topics that it fills
)

var limitedUsers = []string{manager, denied}

const (
	password = "the-password-of-every-user"

	// clockTopic deletes each message after a second, which is the shortest retention.
	clockTopic = "clock"

	// stepsMax is how many scenes may build, act or judge at once. The others wait for retention.
	stepsMax = 6
)

// site is a broker or a cluster that several scenes share.
type site struct {
	nodes        []*processtest.Node
	passwordFile string
	clients      map[string]*pulsemq.Client // by user, connected to the first node
	producer     *pulsemq.Producer          // an administrator's
	steps        chan struct{}

	whole context.Context // ends when the last node is cut off
	split context.CancelFunc
}

// siteSettings returns the only settings that differ from the defaults: an administrator, and frequent cleanups.
func siteSettings(t *testing.T) []string {
	return []string{"security.admin-file=" + writeFile(t, "admin", admin+":"+password),
		"storage.retention-interval=100ms", "storage.compaction-interval=100ms"}
}

func startBroker(t *testing.T) *site { return newSite(t, processtest.Start(t, siteSettings(t)...)) }

// startCluster returns a site of three nodes, and a function that cuts off the last one from its peers.
func startCluster(t *testing.T) (_ *site, cutOff func()) {
	c := processtest.NewCluster(t, 3, siteSettings(t)...)
	c.Client = []pulsemq.ClientOption{pulsemq.ClientUser(admin, password)}
	peers := newNetwork(t, c.Nodes)
	c.Start()
	return newSite(t, c.Nodes...), func() { peers.cutOff.Store(int32(len(c.Nodes))) }
}

func newSite(t *testing.T, nodes ...*processtest.Node) *site {
	s := &site{nodes: nodes, passwordFile: writeFile(t, "password", password),
		clients: map[string]*pulsemq.Client{}, steps: make(chan struct{}, stepsMax)}
	s.whole, s.split = context.WithCancel(context.Background())
	ctx := processtest.Context(t)
	s.clients[admin] = s.connect(t, admin)
	a := s.clients[admin].Admin()
	for _, user := range limitedUsers {
		_, err := a.CreateUser(ctx, user, password)
		processtest.Must(t, err)
	}
	ctl := nodes[0].Ctl.With("--user", admin, "--secret-file", s.passwordFile)
	ctl.Run("grant role:operator --to " + manager)
	ctl.Run("grant produce * --to " + manager)
	ctl.Run("grant consume scratch-* --as * --to " + manager)
	processtest.Must(t, a.CreateACLs(ctx, accesstest.ACLs("allow User:denied all on topic:*", "allow User:denied all on group:*")...))
	for _, user := range limitedUsers {
		s.clients[user] = s.connect(t, user)
	}
	_, err := a.CreateTopic(ctx, pulsemq.TopicSpec{Name: clockTopic, Partitions: 1,
		Config: map[string]string{"retention.ms": "1s", "segment.ms": "1s"}})
	processtest.Must(t, err)
	s.producer, err = s.clients[admin].NewProducer()
	processtest.Must(t, err)
	return s
}

// connect returns a client that stays on the side of the majority when the last node is cut off.
func (s *site) connect(t *testing.T, user string, options ...pulsemq.ClientOption) *pulsemq.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil || address != s.nodes[len(s.nodes)-1].Clients {
			return conn, err
		}
		context.AfterFunc(s.whole, func() { conn.Close() })
		return conn, s.whole.Err()
	}
	return processtest.Connect(t, s.nodes[0].Clients, append(options, pulsemq.ClientUser(user, password), pulsemq.ClientDial(dial))...)
}

// stop ends a broker before its test does.
func (s *site) stop(t *testing.T) {
	for _, client := range s.clients {
		processtest.Must(t, client.Close())
	}
	s.nodes[0].Crash()
}

// isolate cuts off the last node, and waits until the others lead all partitions.
func (s *site) isolate(t *testing.T, cutOff func()) {
	cutOff()
	s.split()
	processtest.Eventually(t, func() error {
		replicas, err := s.clients[admin].Admin().DescribeReplicas(t.Context())
		led := !slices.ContainsFunc(replicas, func(p pulsemq.PartitionReplicas) bool { return p.Leader == 0 || int(p.Leader) == len(s.nodes) })
		return cmp.Or(err, processtest.Want(led, "some partitions have not failed over"))
	})
}

// step runs a function once there is room for it.
func (s *site) step(run func()) {
	s.steps <- struct{}{}
	defer func() { <-s.steps }()
	run()
}

// awaitCleanup returns once retention has deleted a message that is newer than all that exist now. Every shorter
// limit on their age has then had its effect.
func (s *site) awaitCleanup(t *testing.T) {
	ctx := processtest.Context(t)
	sent, err := s.producer.Send(ctx, &pulsemq.Message{Topic: clockTopic})
	processtest.Must(t, err)
	processtest.Eventually(t, func() error {
		first, err := s.clients[admin].Admin().ListOffsets(ctx, clockTopic, pulsemq.OffsetEarliest())
		if err != nil {
			return err
		}
		return processtest.Want(first[0].Offset > sent.Offset, "retention has not deleted offset %d of the clock", sent.Offset)
	})
}

func writeFile(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	processtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
