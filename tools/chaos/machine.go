package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
)

var machineCrash = scenario{
	name: "machine", what: "a virtual machine with 8 CPUs and ext4 on an NVMe drive is killed under load",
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
// cache would keep the writes that the guest never flushed.
type virtualMachine struct {
	*env
	*process.Process // QEMU

	disk    *forgetfulDisk
	address string
	// volatile is whether the drive loses its cache in the next crash. Otherwise it has power loss
	// protection, and only the guest's memory is lost.
	volatile bool
}

func runMachineCrash(ctx context.Context, s *env) (err error) {
	m := &virtualMachine{env: s}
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
	if out, err := exec.Command("mkfs.ext4", "-q", m.image(), "2G").CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	if err := m.boot(); err != nil {
		return err
	}
	// Check this first, because a broker under load may let its unpinned threads use every CPU.
	if err := process.Poll(ctx, bootWait, func() error {
		err := checkPlacement(m.Logged())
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

// round kills the machine under load, boots it and verifies every message.
func (m *virtualMachine) round(ctx context.Context, w *workload, number int) error {
	stop := w.start(ctx, rand.New(rand.NewPCG(m.seed, uint64(number)+1)))
	defer stop()
	if err := w.awaitAcks(ctx, 1000+m.random.IntN(3000)); err != nil {
		return err
	}
	cache := m.cache()
	w.crashed()
	if err := m.crash(); err != nil {
		return err
	}
	if err := m.boot(); err != nil {
		return err
	}
	if !strings.Contains(m.Logged(), "recovered after an end that was not clean") {
		return fmt.Errorf("the broker did not notice the crash:\n%s", m.Said())
	}
	stop()
	records, err := w.verify(ctx)
	if err != nil {
		return fmt.Errorf("with a %s cache: %w", cache, err)
	}
	sent, acked := w.counts()
	m.say("round %d: %s cache; %d sent, %d acknowledged, %d read back, %d failed", number, cache,
		sent, acked, records, w.rejections())
	return nil
}

func (m *virtualMachine) image() string { return filepath.Join(m.disk.mount, "nvme.img") }

func (m *virtualMachine) cache() string {
	if m.volatile {
		return "volatile"
	}
	return "protected"
}

// crash kills QEMU, and switches to the other kind of cache for the next boot.
func (m *virtualMachine) crash() error {
	if err := m.Kill(); err != nil {
		return err
	}
	m.volatile = !m.volatile
	if m.volatile {
		return m.disk.ask("sync")
	}
	if err := m.disk.cut(m.random); err != nil {
		return err
	}
	return m.disk.restore()
}

// boot returns when the broker serves.
func (m *virtualMachine) boot() error {
	_, port, _ := net.SplitHostPort(m.address)
	arguments := process.Set("storage.data-dir=/data/pulsemq", "network.host=0.0.0.0", "network.port="+port,
		"network.advertised-host=127.0.0.1", "security.login=none", "storage.disk=uring",
		"storage.journal-size=16MiB", "storage.journal-file-size=4MiB", "storage.flush-bytes=64KiB",
		"storage.min-free=16MiB", "storage.retention-interval=1s", "storage.compaction-interval=1s")
	qemu, err := process.Launch("qemu-system-x86_64", filepath.Join(m.dir, "machine.log"),
		"-machine", "accel="+m.accel, "-cpu", "max", "-smp", "8", "-m", "2G",
		"-nodefaults", "-no-reboot", "-display", "none", "-serial", "file:/dev/stderr",
		"-kernel", filepath.Join(m.guest, "vmlinuz"), "-initrd", filepath.Join(m.guest, "initramfs"),
		"-append", "console=ttyS0 quiet panic=-1 cache="+m.cache()+" -- "+strings.Join(arguments, " "),
		"-drive", "if=none,id=drive,format=raw,cache=writeback,file="+m.image(),
		"-device", "nvme,drive=drive,serial=1",
		"-nic", "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:"+m.address+"-:"+port)
	if err != nil {
		return err
	}
	m.Process = qemu
	return m.Ready(bootWait)
}
