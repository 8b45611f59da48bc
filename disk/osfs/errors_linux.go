package osfs

import "syscall"

// corruptionErrors are how ext4, XFS and others report damage to their own structures, and wrong checksums.
var corruptionErrors = []syscall.Errno{syscall.EUCLEAN, syscall.EBADMSG}
