package origin

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ebsPrefix begins the ID of an Amazon EBS disk. It continues with the volume's ID.
const ebsPrefix = "nvme.1d0f-766f6c"

func identify(path string) (identity, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return identity{}, err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil {
		return identity{}, err
	}
	device := fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	source := mountSource(read("/proc/self/mountinfo"), device)
	id := identity{Inode: stat.Ino, Disks: diskIDs("/sys/dev/block/" + device), Volume: source,
		Boot: read("/proc/sys/kernel/random/boot_id"), Hardware: hardwareIDs("/")}
	id.portable = os.Getenv("KUBERNETES_SERVICE_HOST") != "" || len(id.Disks) > 0 && strings.HasPrefix(id.Disks[0], ebsPrefix)
	if strings.Contains(source, ":/") { // NFS or CephFS, which any machine may mount
		id.Disks, id.portable = []string{source}, true
	}
	switch uint32(fs.Type) {
	case unix.BTRFS_SUPER_MAGIC: // only this ID distinguishes a snapshot from its subvolume
		id.Volume = fmt.Sprint(fs.Fsid.Val)
	case unix.FUSE_SUPER_MAGIC, unix.V9FS_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
		id.renumbers = true
	}
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		id.Created = x.Btime.Sec*1e9 + int64(x.Btime.Nsec)
	}
	return id, nil
}

// read returns the text of a file, or "" if the system lacks or hides it.
func read(path string) string {
	b, _ := os.ReadFile(path)
	return strings.ToValidUTF8(strings.TrimSpace(string(b)), "")
}

// mountSource returns the device, dataset or export that a device number is mounted from, or "".
func mountSource(mountinfo, device string) string {
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		if mount, fs := strings.Fields(before), strings.Fields(after); len(mount) > 2 && len(fs) > 1 && mount[2] == device {
			return fs[1]
		}
	}
	return ""
}

// diskIDs returns the IDs of the NVMe, SCSI or virtio disks under a block device with a directory in sysfs.
func diskIDs(device string) (ids []string) {
	if read(device+"/partition") != "" {
		device += "/.." // device is a symbolic link, so the path must not be cleaned
	}
	for _, name := range []string{"/wwid", "/device/wwid", "/serial"} {
		// The default ID of a QEMU disk only names its slot, so a cloned machine has the same one.
		if id := read(device + name); id != "" && !strings.Contains(id, "QEMU") {
			return []string{id}
		}
	}
	lower, _ := os.ReadDir(device + "/slaves") // only LVM, dm-crypt and RAID have any
	for _, l := range lower {
		for _, id := range diskIDs(device + "/slaves/" + l.Name()) {
			// An LVM snapshot is on the same disks as its volume.
			ids = append(ids, strings.TrimSpace(id+" "+read(device+"/dm/uuid")))
		}
	}
	return ids
}

// hardwareIDs returns the firmware's UUID and the permanent MAC addresses. Only root can read
// the UUID, and a container's own network interfaces have no permanent address.
func hardwareIDs(root string) (ids []string) {
	paths := []string{root + "sys/class/dmi/id/product_uuid"}
	cards, _ := filepath.Glob(root + "sys/class/net/*/device")
	for _, card := range cards {
		if dir := filepath.Dir(card); read(dir+"/addr_assign_type") == "0" {
			paths = append(paths, dir+"/address")
		}
	}
	for _, path := range paths {
		if id := read(path); id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}
