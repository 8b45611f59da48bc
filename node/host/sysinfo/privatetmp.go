package sysinfo

import (
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"
)

// DeletedAtStop reports whether an absolute path is in the private /tmp or /var/tmp of weir.service or of an instance of weir@.service,
// which systemd deletes when the service stops. Other units do not count, because they may run tests, whose servers are temporary.
func DeletedAtStop(path string) bool {
	mounts, err := procfs.GetMounts()
	return err == nil && inPrivateTmp(mounts, path) // a system without /proc has no systemd
}

func inPrivateTmp(mounts []*procfs.MountInfo, path string) bool {
	// The path is on the deepest mount above it, and of two mounts at one point, the later one hides the other.
	holder := &procfs.MountInfo{}
	for _, m := range mounts {
		below, err := filepath.Rel(m.MountPoint, path)
		if err == nil && filepath.IsLocal(below) && len(m.MountPoint) >= len(holder.MountPoint) {
			holder = m
		}
	}
	_, unit, _ := strings.Cut(holder.Root, "/systemd-private-")
	return strings.Contains(unit, "-weir.service-") || strings.Contains(unit, "-weir@")
}
