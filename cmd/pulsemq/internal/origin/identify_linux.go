package origin

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

func identify(path string) (identity, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return identity{}, err
	}
	id := identity{Inode: stat.Ino,
		Disk: diskID(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev)))}
	var x unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		id.Created = x.Btime.Sec*1e9 + int64(x.Btime.Nsec)
	}
	return id, nil
}

// diskID returns the ID of the NVMe, SCSI or virtio disk with a directory in sysfs, or "".
func diskID(device string) string {
	if _, err := os.Stat(device + "/partition"); err == nil {
		device += "/.." // device is a symbolic link, so the path must not be cleaned
	}
	for _, name := range []string{"/wwid", "/device/wwid", "/serial"} {
		b, _ := os.ReadFile(device + name) // each kind of disk has only one of them
		if id := strings.TrimSpace(string(b)); id != "" {
			return strings.ToValidUTF8(id, "")
		}
	}
	return ""
}
