package sysinfo

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestOnlyThePrivateTmpOfTheUnitIsDeletedAtStop(t *testing.T) {
	mounts := []*procfs.MountInfo{
		{MountPoint: "/", Root: "/"},
		{MountPoint: "/tmp", Root: "/"},
		{MountPoint: "/tmp/volume", Root: "/srv/volume"},
		{MountPoint: "/tmp", Root: "/systemd-private-0a1b-weir.service-Xy12Zq/tmp"},
		{MountPoint: "/var/tmp", Root: "/var/tmp/systemd-private-0a1b-weir.service-Ab34Cd/tmp"},
		{MountPoint: "/second", Root: "/tmp/systemd-private-0a1b-weir@2.service-Ij78Kl/tmp"},
		{MountPoint: "/other", Root: "/tmp/systemd-private-0a1b-runner.service-Ef56Gh/tmp"},
	}
	for path, want := range map[string]bool{
		"/tmp/nats/jetstream": true, "/var/tmp/jetstream": true, "/second/jetstream": true,
		"/var/lib/weir/jetstream": false, "/tmpdata/jetstream": false, "/tmp/volume/jetstream": false, "/other/jetstream": false,
	} {
		if got := inPrivateTmp(mounts, path); got != want {
			t.Errorf("%s is deleted: %v, want %v", path, got, want)
		}
	}
}
