package origin

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// tree returns a directory with the given files.
func tree(t *testing.T, files map[string]string) string {
	root := t.TempDir() + "/"
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(root+name), 0o700))
		must(t, os.WriteFile(root+name, []byte(text+"\n"), 0o600))
	}
	return root
}

func TestAVolumeHasTheIDsOfItsDisks(t *testing.T) {
	sys := tree(t, map[string]string{"nvme0n1/wwid": "eui.0123", "nvme0n1/p1/partition": "1", "vdb/serial": "abc",
		"sda/device/wwid": "t10.ATA     QEMU HARDDISK   QM00001", "dm-0/dm/uuid": "LVM-1"})
	must(t, os.Mkdir(sys+"dm-0/slaves", 0o700))
	for link, target := range map[string]string{"259:1": "nvme0n1/p1", "dm-0/slaves/p1": "nvme0n1/p1", "dm-0/slaves/vdb": "vdb"} {
		must(t, os.Symlink(sys+target, sys+link))
	}
	for device, want := range map[string][]string{"nvme0n1": {"eui.0123"}, "259:1": {"eui.0123"}, "0:50": nil, "sda": nil,
		"dm-0": {"eui.0123 LVM-1", "abc LVM-1"}} {
		if got := diskIDs(sys + device); !slices.Equal(got, want) {
			t.Errorf("%s has the IDs %q, want %q", device, got, want)
		}
	}
}

func TestOnlyPermanentAddressesIdentifyAMachine(t *testing.T) {
	root := tree(t, map[string]string{"sys/class/dmi/id/product_uuid": "uuid",
		"sys/class/net/eth0/device": "", "sys/class/net/eth0/addr_assign_type": "0", "sys/class/net/eth0/address": "permanent",
		"sys/class/net/eth1/device": "", "sys/class/net/eth1/addr_assign_type": "3", "sys/class/net/eth1/address": "set",
		"sys/class/net/lo/addr_assign_type": "0", "sys/class/net/lo/address": "zero"})
	if got, want := hardwareIDs(root), []string{"uuid", "permanent"}; !slices.Equal(got, want) {
		t.Errorf("the machine has the IDs %q, want %q", got, want)
	}
}

func TestMountSourceIsFoundByItsDevice(t *testing.T) {
	const mountinfo = "22 1 0:45 / /data rw shared:1 - zfs tank/data rw\n23 1 0:46 / /clone rw - zfs tank/clone rw\n"
	for device, want := range map[string]string{"0:45": "tank/data", "0:46": "tank/clone", "0:4": ""} {
		if got := mountSource(mountinfo, device); got != want {
			t.Errorf("%s is mounted from %q, want %q", device, got, want)
		}
	}
}
