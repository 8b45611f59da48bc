// Package serve runs a server of node/embedded as a process of its own: command line, log file, signals, systemd, profiles and the tuning
// of the runtime.
//
// It promises the flags, log lines and exit codes that operators and test harnesses know: 0 after an orderly end, 1 after
// an error, 2 for a command line that cannot be read. All decisions about clients and data are elsewhere.
package serve
