// Package volatile imitates a power cut for a real process: each of its files goes back to what the file held at its last sync.
//
// The process runs on an ordinary file system, but the kernel asks a Disk before each write, truncation and sync. Before a file changes,
// the Disk saves the file's size and the pages that are about to be overwritten. A sync discards what was saved, and a cut writes it back.
// Copying the whole file at each sync would be simpler, but a preallocated log has many megabytes, and hundreds of syncs a second.
//
// Where the rule is not exact, it favours the process:
//
//   - Names are left alone. Creating, renaming and removing a file takes effect without a sync of its directory.
//   - A sync counts from the moment at which it begins.
//   - A write through a descriptor with O_SYNC or O_DSYNC counts as a sync of the whole file. O_DIRECT does not.
//
// A Disk knows the calls with which Weir and nats-server write and sync their files. It does not see others, such as mmap, io_uring,
// copy_file_range and syncfs. It needs a 64-bit Linux 5.5, but no privileges.
package volatile

// LaunchArgument is the first argument with which Disk.Start runs this program again. The program must then call Launch with the remaining
// arguments.
const LaunchArgument = "launch-on-volatile-disk"
