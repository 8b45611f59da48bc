package config

import (
	"fmt"
	"strings"
)

// SetFormat takes the value of the option log_format.
func (l *Log) SetFormat(name string) error {
	l.JSON = strings.EqualFold(name, "json")
	if !l.JSON && !strings.EqualFold(name, "text") {
		return fmt.Errorf("log_format is %q; use text or json", name)
	}
	return nil
}

func (l *Log) format() string {
	if l.JSON {
		return "json"
	}
	return "text"
}

func (l *Log) takeFormat(v value) {
	name := l.format()
	v.text(&name)
	if err := l.SetFormat(name); err != nil {
		v.problem("%v", err)
	}
}
