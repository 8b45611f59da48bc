// Package serve runs the server as a process: command line, configuration file, log, signals, pid and ports files, and the HTTP monitoring
// port. It translates the options of package config into the settings of engine, authenticator and host, reads the certificates and JWTs
// that they name, and keeps the accounts of operators up to date.
//
// It promises the flags, log lines and exit codes that operators and test harnesses know: 0 after an orderly end, 1 after
// an error, 2 for a command line that cannot be read. All decisions about clients and data are elsewhere.
package serve
