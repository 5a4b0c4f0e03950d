package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

var machineCrash = scenario{
	name: "machine", what: "a virtual machine with an NVMe drive is killed under load",
	lack: lackGuest, run: runMachineCrash,
}

// bootWait bounds a boot and the broker's recovery, without hardware virtualization.
const bootWait = 5 * time.Minute

func lackGuest(s *env) error {
	if s.guest == "" {
		return errors.New("the virtual machine is not built: run make machine-crash")
	}
	return lackForgetful(s)
}

// virtualMachine runs the broker in QEMU, with its default thread layout. The drive's image is on
// the forgetful disk, which plays the drive's write cache. On an ordinary disk, the host's page
// cache would keep the writes that the guest never flushed. QEMU's drive claims to support FUA (force
// unit access) but ignores it, so only flushes make its writes durable.
type virtualMachine struct {
	*env
	*process.Process // QEMU

	host    guestHost
	disk    *forgetfulDisk
	address string
}

// crashPlan describes one round.
type crashPlan struct {
	driver string // for storage.disk
	// volatile is whether the drive loses its cache. Otherwise it has power loss protection, and only the
	// guest's memory is lost.
	volatile bool
	// loneBytes is the size of a last message that is sent after the load has stopped, or 0 for a crash
	// under load. Under load, the flushes of other writes can hide a missing one.
	loneBytes int
}

// planCrash combines both drivers with a small message, a large one that bypasses the journal, and the
// full load.
func planCrash(round int) crashPlan {
	plans := []crashPlan{{volatile: true, loneBytes: 100}, {volatile: true, loneBytes: 300_000},
		{volatile: true}, {volatile: true}, {volatile: false}}
	plan := plans[round/2%len(plans)]
	plan.driver = []string{"uring", "posix"}[round%2]
	return plan
}

func (p crashPlan) String() string {
	cache, moment := "protected", "under load"
	if p.volatile {
		cache = "volatile"
	}
	if p.loneBytes > 0 {
		moment = fmt.Sprintf("after a lone message of %d bytes", p.loneBytes)
	}
	return fmt.Sprintf("%s, %s cache, %s", p.driver, cache, moment)
}

func runMachineCrash(ctx context.Context, s *env) (err error) {
	host, known := guestHosts[s.guestHost]
	if !known {
		return fmt.Errorf("-host %q: must be small or large", s.guestHost)
	}
	m := &virtualMachine{env: s, host: host}
	if m.address, err = process.FreeAddress(); err != nil {
		return err
	}
	if m.disk, err = mountForgetful(s.forgetful, s.dir, false); err != nil {
		return err
	}
	defer func() {
		if m.Process != nil {
			m.Destroy()
		}
		err = errors.Join(err, m.disk.unmount())
	}()
	if err := host.format(m.image()); err != nil {
		return err
	}
	if err := m.boot(planCrash(0).driver, host.cpus); err != nil {
		return err
	}
	described, err := host.check(m.Logged())
	if err != nil {
		return err
	}
	m.say("%s", described)
	// Check this first, because a broker under load may let its unpinned threads use every CPU.
	if err := process.Poll(ctx, bootWait, func() error {
		err := host.checkPlacement(m.Logged())
		return process.Want(err == nil, "%v", err)
	}); err != nil {
		return err
	}
	w, err := newWorkload(ctx, m.address, allRoles)
	if err != nil {
		return err
	}
	defer w.close()
	w.powerCut, w.throttle = true, 20*time.Millisecond
	for round := range s.rounds {
		if round%roundsPerWorkload == 0 {
			if round > 0 {
				err = w.remove(ctx)
			}
			if err == nil {
				err = w.create(ctx)
			}
		}
		if err == nil {
			err = m.round(ctx, w, round)
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

// round loads the machine, kills it, boots it and verifies every message.
func (m *virtualMachine) round(ctx context.Context, w *workload, number int) error {
	stop := w.start(ctx, rand.New(rand.NewPCG(m.seed, uint64(number)+1)))
	defer stop()
	if err := w.awaitAcks(ctx, 1000+m.random.IntN(3000)); err != nil {
		return err
	}
	plan := planCrash(number)
	if plan.loneBytes > 0 {
		stop()
		if err := sendLoneMessage(ctx, w, plan.loneBytes); err != nil {
			return err
		}
	}
	w.crashed()
	if err := m.crash(plan); err != nil {
		return err
	}
	// Only the first boot checks the thread layout. Later ones are much faster if they fit on the host.
	if err := m.boot(planCrash(number+1).driver, min(m.host.cpus, max(runtime.NumCPU(), 2))); err != nil {
		return err
	}
	if !strings.Contains(m.Logged(), "recovered from a crash") {
		return fmt.Errorf("the broker did not notice the crash:\n%s", m.Said())
	}
	stop()
	records, err := w.verify(ctx)
	if err != nil {
		return fmt.Errorf("%v: %w", plan, err)
	}
	sent, acked := w.counts()
	m.say("round %d: %v; %d sent, %d acknowledged, %d read back, %d failed", number, plan,
		sent, acked, records, w.rejections())
	return nil
}

func (m *virtualMachine) image() string { return filepath.Join(m.disk.mount, "nvme.img") }

// sendLoneMessage sends one message to a sync topic, and records its ack.
func sendLoneMessage(ctx context.Context, w *workload, bytes int) error {
	l := w.ledgers["large"][0]
	s := l.next(w.writers.Add(1))
	result, err := w.producer.Send(ctx,
		&pulsemq.Message{Topic: l.topic, Partition: pulsemq.PartitionNumber(l.partition), Value: s.value(bytes)})
	if err == nil {
		l.ack(s, result.Offset, "")
	}
	return err
}

// crash kills QEMU, and cuts the drive's power.
func (m *virtualMachine) crash(plan crashPlan) error {
	if err := m.Kill(); err != nil {
		return err
	}
	if !plan.volatile {
		return m.disk.ask("sync")
	}
	if err := m.disk.cut(m.random); err != nil {
		return err
	}
	return m.disk.restore()
}

// boot returns when the broker serves.
func (m *virtualMachine) boot(driver string, cpus int) error {
	_, port, _ := net.SplitHostPort(m.address)
	arguments := process.Set("storage.data-dir=/data/pulsemq", "network.host=0.0.0.0", "network.port="+port,
		"network.advertised-host=127.0.0.1", "security.login=none", "storage.disk="+driver, "broker.shards="+strconv.Itoa(m.host.shards),
		"storage.journal-size=16MiB", "storage.journal-file-size=4MiB", "storage.flush-bytes=64KiB",
		"storage.min-free=16MiB", "storage.retention-interval=1s", "storage.compaction-interval=1s")
	qemu, err := process.Launch("qemu-system-x86_64", filepath.Join(m.dir, "machine.log"), append(m.host.qemuFlags(cpus),
		"-machine", "accel="+m.accel, "-cpu", "max",
		"-nodefaults", "-no-reboot", "-display", "none", "-serial", "file:/dev/stderr",
		"-kernel", filepath.Join(m.guest, "vmlinuz"), "-initrd", filepath.Join(m.guest, "initramfs"),
		"-append", "console=ttyS0 quiet panic=-1 -- "+strings.Join(arguments, " "),
		"-drive", "if=none,id=drive,format=raw,cache=writeback,file="+m.image(),
		"-device", "nvme,drive=drive,serial=1",
		"-nic", "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:"+m.address+"-:"+port)...)
	if err != nil {
		return err
	}
	m.Process = qemu
	return m.Ready(bootWait)
}
