package logfile

import "errors"

func dialSyslog(string) (systemLog, error) {
	return nil, errors.New("syslog is not available on Windows; use log_file")
}
