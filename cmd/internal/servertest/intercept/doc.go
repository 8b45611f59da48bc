// Package intercept makes Linux ask this process before another process makes certain system calls; see seccomp_unotify(2). That works with
// any binary on any file system, and needs Linux 5.5 but no privileges. On other systems the package is empty.
package intercept
